package asclient

import (
	"context"
	"fmt"
	"slices"

	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/timeline"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
)

// keepsLog reports whether the mirror continues at the end of a topic's local logs, because Kafka has the same batches.
func (d *Return) keepsLog(topic string) bool {
	t := d.Ret.Topic(topic)
	return d.Ret.Guest && t != nil && !t.Recopy
}

// markFollowed lets the failback of those topics truncate nothing.
func (d *Return) markFollowed(ctx context.Context, parts []tasks.Part) error {
	image := d.Env.Node.Image()
	var changes []*host.Awaited
	for _, p := range parts {
		rec, revision := image.Partition(p.ID, p.Partition)
		if d.keepsLog(p.Topic) && tasks.IsFenced(rec, d.Ret) && !rec.Fence.Followed {
			changes = append(changes, host.NewAwaited(meta.PartitionID{Topic: p.ID, Number: p.Partition}, revision, core.MarkFollowed(rec)))
		}
	}
	_, err := d.Env.WriteAll(ctx, changes) // checkFollowed finds a rejected change
	return err
}

// checkFollowed rejects the preview of a leader that has not seen the mark. Its plan would roll the stay back.
func (d *Return) checkFollowed(preview *status.Preview) error {
	shared := []string{core.RelationEmpty, timeline.Behind.String(), timeline.Equal.String()}
	for _, p := range preview.Partitions {
		if p.Refused == "" && d.keepsLog(p.Topic) && !slices.Contains(shared, p.Relation) {
			return fmt.Errorf("the leader of %s-%d does not know yet that Kafka has its records", p.Topic, p.Partition)
		}
	}
	return nil
}
