package admin

import (
	"context"

	"tidemark/internal/broker/metadata"
	"tidemark/internal/config"
	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

// RecordTrim implements api.Topics. It writes at most once for each failover of a topic.
func (t *Topics) RecordTrim(ctx context.Context, name string, partition int32) error {
	return KafkaError(t.session.Plan(ctx, func(image *meta.Image) ([]meta.Plan, error) {
		topic, exists := image.TopicByName(name)
		if !exists || !isWritable(image, topic, partition) {
			return nil, nil
		}
		return control.RecordTrim(image, topic, t.session.Me()), nil
	}))
}

func isWritable(image *meta.Image, topic *meta.Topic, partition int32) bool {
	rec, _ := image.Partition(topic.ID, partition)
	return rec != nil && !rec.IsMirror()
}

func hasWritablePartition(image *meta.Image, topic *meta.Topic) bool {
	for partition := range topic.Record.Partitions {
		if isWritable(image, topic, partition) {
			return true
		}
	}
	return false
}

// trimsByDefault records a trim for each topic whose retention is shortened by new configs of this broker, or of all.
func (t *Topics) trimsByDefault(image *meta.Image, id types.BrokerID, next map[string]string) (plans []meta.Plan) {
	all := metadata.BrokerConfigs(image, types.NoBroker)
	before, after := t.o.Config.WithDynamic(nil, all), t.o.Config.WithDynamic(nil, next)
	if id != types.NoBroker {
		before, after = t.o.Config.WithDynamic(metadata.BrokerConfigs(image, id), all), t.o.Config.WithDynamic(next, all)
	}
	for topic := range image.Topics() {
		if topic.Record == nil || !topic.Record.IsProduction() || !hasWritablePartition(image, topic) {
			continue
		}
		if keepsLess(after.Topic(topic.Record.Configs), before.Topic(topic.Record.Configs)) {
			plans = append(plans, control.RecordTrim(image, topic, t.session.Me())...)
		}
	}
	return control.Split(plans, t.session.Limits())
}

// keepsLess reports whether retention can delete records under the new settings that it kept under the old ones.
func keepsLess(next, old config.Topic) bool {
	isLower := func(next, old int64) bool { return next >= 0 && (old < 0 || next < old) }
	if !next.Delete || !old.Delete {
		return next.Delete
	}
	return isLower(int64(next.RetentionMs), int64(old.RetentionMs)) || isLower(next.RetentionBytes, old.RetentionBytes)
}
