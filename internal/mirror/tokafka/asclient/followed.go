package asclient

import (
	"context"
	"fmt"
	"slices"

	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/timeline"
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
	parts = slices.DeleteFunc(slices.Clone(parts), func(p tasks.Part) bool { return !d.keepsLog(p.Topic) })
	if len(parts) == 0 {
		return nil
	}
	_, err := d.Run(ctx, tasks.MarkFollowed, parts)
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
