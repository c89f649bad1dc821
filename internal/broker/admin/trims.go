package admin

import (
	"context"

	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/txnhistory"
	"tidemark/internal/core/types"
)

// RecordDeletion implements api.Topics.
func (t *Topics) RecordDeletion(ctx context.Context, name string, partition int32, below types.Offset) error {
	return KafkaError(t.session.Plan(ctx, func(image *meta.Image) ([]meta.Plan, error) {
		topic, exists := image.TopicByName(name)
		if !exists {
			return nil, nil
		}
		return control.RecordDeletion(image, topic, partition, below, txnhistory.IsRepartition(name), t.session.Me()), nil
	}))
}
