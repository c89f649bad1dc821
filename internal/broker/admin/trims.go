package admin

import (
	"context"

	"tidemark/internal/config"
	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
)

// RecordTrim implements api.Topics. It writes at most once for each failover of a topic.
func (t *Topics) RecordTrim(ctx context.Context, name string) error {
	return KafkaError(t.session.Plan(ctx, func(image *meta.Image) ([]meta.Plan, error) {
		topic, exists := image.TopicByName(name)
		if !exists {
			return nil, nil
		}
		return control.RecordTrim(image, topic, t.session.Me()), nil
	}))
}

// keepsLess reports whether retention can delete records under the new settings that it kept under the old ones.
func keepsLess(next, old config.Topic) bool {
	isLower := func(next, old int64) bool { return next >= 0 && (old < 0 || next < old) }
	if !next.Delete || !old.Delete {
		return next.Delete
	}
	return isLower(int64(next.RetentionMs), int64(old.RetentionMs)) || isLower(next.RetentionBytes, old.RetentionBytes)
}
