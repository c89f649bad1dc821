package driving

import (
	"cmp"
	"context"
	"fmt"

	"tidemark/internal/core/errcode"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
	"tidemark/internal/protocol/source"
)

// dropCopies deletes a follower's topics at Kafka, and takes them out of the plan. The follower has created them and only its
// guest has led them, so they have no records but this cluster's. The next amendment copies those afresh that still exist here,
// under a new id, which no replica can miss (R40).
func (d *returnDriver) dropCopies(ctx context.Context, topics []string) error {
	view, err := kafkastate.ReadView(ctx, d.Kafka, []string{})
	if err != nil {
		return err
	}
	var ids []types.TopicID
	for _, name := range topics {
		ids = append(ids, d.Ret.Topic(name).KafkaID)
	}
	var failure error
	for _, err := range d.Kafka.DeleteTopics(ctx, view.Controller, ids) {
		if source.CodeOf(err) != errcode.UnknownTopicID { // an interrupted attempt has deleted it
			failure = cmp.Or(failure, err)
		}
	}
	if failure != nil {
		return fmt.Errorf("cannot delete the outdated copies of %s at Kafka: %w", phrase.Names(topics), failure)
	}
	d.Env.Logger.Info("deleted a follower's copies of topics that were deleted or rewritten here",
		"mirror", d.Mirror.Name, "topics", phrase.Names(topics))
	return d.Update(ctx, func(r *meta.Return) { leaveOut(r, topics) })
}
