package driving

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/tokafka/kafkareturn/halts"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
	"tidemark/internal/mirror/tokafka/kafkareturn/localstate"
	"tidemark/internal/mirror/tokafka/kafkareturn/planrecord"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
	"tidemark/internal/protocol/source"
)

// affectedGroups reads the groups whose offsets a restore sets or deletes.
func affectedGroups(ctx context.Context, kafka source.Writer, ret *meta.Return) (kafkastate.Groups, error) {
	names := planrecord.GroupsOf(ret.ToSource.Offsets)
	topics := planrecord.Sorted(slices.Concat(planrecord.NamesOf(ret.Topics), planrecord.OffsetTopics(ret.ToSource.Offsets)))
	return kafkastate.ReadGroups(ctx, kafka, topics, func(group string) bool {
		_, planned := slices.BinarySearch(names, group)
		return planned || ret.ToSource.Replace
	})
}

// checkOffsetsFit fails if a restore of offsets alone has been overtaken since its plan.
func (d *driver) checkOffsetsFit(ctx context.Context) error {
	if len(d.ret.Topics) > 0 {
		return nil
	}
	topics := planrecord.OffsetTopics(d.ret.ToSource.Offsets)
	view, err := kafkastate.ReadView(ctx, d.kafka, topics)
	if err != nil {
		return err
	}
	spans, err := view.Spans(ctx, d.kafka, topics)
	if err != nil {
		return err
	}
	image := d.env.Node.Image()
	for _, o := range d.ret.ToSource.Offsets {
		span := spans[o.Topic]
		local, here := image.TopicByName(o.Topic)
		if int(o.Partition) >= len(span.Ends) || o.Offset < span.Starts[o.Partition] ||
			o.Offset > span.Ends[o.Partition] || here && !localstate.IsSameTopic(image, local.ID, span.ID) {
			return halts.Outdatedf("the source no longer has offset %d of %s, which the plan has for group %q; "+
				"abort the restore and preview it again", o.Offset, planrecord.PartitionOf(o), o.Group)
		}
	}
	return nil
}

// commitOffsets sets sorted offsets at Kafka, and reads them back.
func commitOffsets(ctx context.Context, kafka source.Writer, offsets []meta.RestoredOffset) error {
	names, byGroup := planrecord.GroupsOf(offsets), map[string][]source.GroupPosition{}
	for _, o := range offsets {
		byGroup[o.Group] = append(byGroup[o.Group], source.GroupPosition{
			TopicPartition: planrecord.PartitionOf(o), Offset: o.Offset, Metadata: o.Metadata,
		})
	}
	errs, shares := make([]error, len(names)), planrecord.ShareGroupsOf(offsets)
	err := clock.Each(ctx, len(names), tasks.Lanes, func(i int) {
		commit := kafka.CommitOffsets
		if planrecord.Has(shares, names[i]) {
			commit = kafka.AlterShareOffsets
		}
		errs[i] = commit(ctx, names[i], byGroup[names[i]])
	})
	if err = cmp.Or(append(errs, err)...); err != nil {
		return err
	}
	stored := kafkastate.FetchPositions(ctx, kafka, names, shares, planrecord.OffsetTopics(offsets))
	for _, o := range offsets {
		if got, ok := stored[o.Group].Offsets[planrecord.PartitionOf(o)]; !ok || got.Offset != o.Offset {
			return cmp.Or(stored[o.Group].Err, fmt.Errorf("group %q does not have offset %d on %s after the commit; "+
				"stop whatever else commits for it", o.Group, o.Offset, planrecord.PartitionOf(o)))
		}
	}
	return nil
}
