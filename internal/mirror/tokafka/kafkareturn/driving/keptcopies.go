package driving

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/sourceloss"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
)

// checkKeptCopies holds the route hook back if clients have begun to use a promoted copy of a deleted topic that the
// return leaves behind. The hook would send them to Kafka, which lacks that topic.
func (d *returnDriver) checkKeptCopies(ctx context.Context) (waiting, err error) {
	if !d.Routes.Enabled() || d.Routes.ReturnObstacle(d.Mirror, tasks.TopicsOf(d.Parts)) != "" {
		return nil, nil
	}
	image, promotedAt := d.Env.Node.Image(), map[types.TopicPartition]types.Offset{}
	var parts []tasks.Part
	for t := range image.TopicsByName() {
		if !sourceloss.WasKeptTopic(image, d.Mirror, t.Record.Name) || d.Ret.Topic(t.Record.Name) != nil {
			continue
		}
		for p := range image.PartitionsOf(t.ID) {
			if p.Record == nil || !p.Record.Writable || p.Record.LastPromotion() == nil {
				continue
			}
			tp := types.TopicPartition{Topic: t.Record.Name, Partition: p.ID.Number}
			promotedAt[tp] = p.Record.LastPromotion().LogEnd
			parts = append(parts, tasks.Part{TopicPartition: tp, ID: t.ID, Newer: &tasks.Newer{From: promotedAt[tp]}})
		}
	}
	if len(parts) == 0 {
		return nil, nil
	}
	task := tasks.Task{Kind: tasks.Growth, Kafka: tasks.ConnectionOf(d.Ret), Parts: parts}
	found, err := d.Leaders.Dispatch(ctx, d.Mirror.Name, task, nil)
	if err := cmp.Or(err, found.Failure()); err != nil {
		return nil, err
	}
	var written []string
	for _, r := range found.Results {
		if r.Survey.End > promotedAt[r.TopicPartition] {
			written = append(written, r.Topic)
		}
	}
	if len(written) == 0 {
		return nil, nil
	}
	return fmt.Errorf("clients have written to %s, which Kafka has deleted and this return leaves behind; "+
		"delete that here, or abort and return again", phrase.Names(slices.Compact(slices.Sorted(slices.Values(written))))), nil
}
