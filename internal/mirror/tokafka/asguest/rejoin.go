package asguest

import (
	"context"
	"fmt"
	"slices"

	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/timeline"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
)

// Rejoin has the mirror continue at the end of the local logs, because Kafka has the same batches.
func (d *Return) Rejoin(ctx context.Context) error { return d.FollowKafka(ctx, d.failBackWhole) }

// failBackWhole marks the logs so that their failback truncates nothing. It rejects the preview of a leader that has
// not seen the mark, because its plan would roll the stay back.
func (d *Return) failBackWhole(ctx context.Context, mirror string, r status.FailbackRequest) (status.Preview, error) {
	if !r.DryRun {
		return d.failback(ctx, mirror, r)
	}
	isReplaced := func(p tasks.Part) bool { return d.Ret.Topic(p.Topic).Recopy }
	if _, err := d.Run(ctx, tasks.MarkFollowed, slices.DeleteFunc(slices.Clone(d.FencedParts()), isReplaced)); err != nil {
		return status.Preview{}, err
	}
	preview, err := d.failback(ctx, mirror, r)
	if err != nil {
		return preview, err
	}
	shared := []string{core.RelationEmpty, timeline.Behind.String(), timeline.Equal.String()}
	for _, p := range preview.Partitions {
		if p.Refused == "" && !slices.Contains(shared, p.Relation) {
			return preview, fmt.Errorf("the leader of %s-%d does not know yet that Kafka has its records", p.Topic, p.Partition)
		}
	}
	return preview, nil
}
