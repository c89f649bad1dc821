package running

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/kafkaadmin"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
	"tidemark/internal/protocol/source"
)

// NoteForeignTopics names the topics that OnCopiedTopics leaves out.
var NoteForeignTopics = note.Plain("The groups have got no offsets on these topics, " +
	"because somebody else has deleted or recreated them at Kafka")

// OnCopiedTopics leaves out the offsets on planned topics that are no longer those to which the copy has written.
func (d *Operation) OnCopiedTopics(ctx context.Context, offsets []meta.RestoredOffset) ([]meta.RestoredOffset, error) {
	view, err := kafkastate.ReadView(ctx, d.Kafka, planrecord.OffsetTopics(offsets))
	if err != nil {
		return nil, err
	}
	var foreign []string
	for _, name := range planrecord.OffsetTopics(offsets) {
		if t, at := d.Ret.Topic(name), view.Topics[name]; t != nil && (at == nil || at.ID != t.KafkaID) {
			foreign = append(foreign, name)
		}
	}
	d.Progress.Remarks.Add(NoteForeignTopics.Naming(foreign...)...)
	isForeign := func(o meta.RestoredOffset) bool { return slices.Contains(foreign, o.Topic) }
	return slices.DeleteFunc(slices.Clone(offsets), isForeign), nil
}

// UndoOffsets gives groups their earlier positions back where they still have the committed ones, which are sorted.
func (d *Operation) UndoOffsets(ctx context.Context, committed, old []meta.RestoredOffset, notes *note.List) error {
	if len(committed) == 0 {
		return nil
	}
	present, err := kafkastate.ReadGroupsOf(ctx, d.Kafka, committed)
	if err != nil {
		return err
	}
	var earlier []meta.RestoredOffset
	added := map[string][]types.TopicPartition{}
	for _, o := range committed {
		now, has := present.Offsets[o.Group].Offsets[planrecord.PartitionOf(o)]
		i, had := slices.BinarySearchFunc(old, o, planrecord.CompareOffsets)
		switch {
		case !has || now.Offset != o.Offset || now.Epoch != types.NoLeaderEpoch: // a consumer has committed it
		case !had:
			added[o.Group] = append(added[o.Group], planrecord.PartitionOf(o))
		case old[i].Offset != o.Offset:
			earlier = append(earlier, old[i])
		}
	}
	groups := slices.Sorted(maps.Keys(added))
	someStay, failures := make([]bool, len(groups)), make([]error, len(groups))
	err = d.Kafka.EachGroup(ctx, len(groups), func(kafka source.Writer, i int) error {
		someStay[i], failures[i] = present.DeletePositions(ctx, kafka, groups[i], added[groups[i]])
		return nil
	})
	if err != nil {
		return err
	}
	for i, group := range groups {
		err := failures[i]
		if someStay[i] {
			notes.AddFor(note.Plain("These share groups keep start offsets at Kafka where they had none, "+
				"because Kafka deletes those only for whole topics"), group)
		}
		if kafkaadmin.IsRefusal(err) || err != nil && present.Active[group] {
			notes.AddFor(note.Plain("These groups keep offsets at Kafka where they had none, "+
				"because they have members or the user lacks Delete on them"), group)
		} else if err != nil {
			return err
		}
	}
	skipped, err := CommitWherePossible(ctx, d.Kafka, earlier)
	notes.Add(note.Notice.Of("").For(skipped...)...)
	return err
}

// CommitWherePossible commits sorted offsets, apart from those of groups that have members or that the user may not change.
func CommitWherePossible(ctx context.Context, kafka source.Writer, offsets []meta.RestoredOffset) ([]string, error) {
	if len(offsets) == 0 {
		return nil, nil
	}
	present, err := kafkastate.ReadGroupsOf(ctx, kafka, offsets)
	if err != nil {
		return nil, err
	}
	denied, err := kafka.DeniedGroups(ctx, planrecord.GroupsOf(offsets))
	if err != nil {
		return nil, err
	}
	skipped := append(present.Running(offsets), denied...)
	offsets = slices.DeleteFunc(slices.Clone(offsets), func(o meta.RestoredOffset) bool { return slices.Contains(skipped, o.Group) })
	notes := note.Plain("These groups did not get their earlier offsets at Kafka back, " +
		"because they have members or the user lacks Read on them").Naming(skipped...)
	return notes, CommitOffsets(ctx, kafka, offsets)
}

// CommitMissing commits those of the sorted offsets for which the group has none, because it may have consumed since.
func (d *Operation) CommitMissing(ctx context.Context, offsets []meta.RestoredOffset) ([]string, error) {
	if len(offsets) == 0 {
		return nil, nil
	}
	present, err := kafkastate.ReadGroupsOf(ctx, d.Kafka, offsets)
	if err != nil {
		return nil, err
	}
	return CommitWherePossible(ctx, d.Kafka, slices.DeleteFunc(offsets, func(o meta.RestoredOffset) bool {
		_, has := present.Offsets[o.Group].Offsets[planrecord.PartitionOf(o)]
		return has
	}))
}

// CommitOffsets sets sorted offsets at Kafka, and reads them back.
func CommitOffsets(ctx context.Context, kafka source.Writer, offsets []meta.RestoredOffset) error {
	names, byGroup := planrecord.GroupsOf(offsets), map[string][]source.GroupPosition{}
	for _, o := range offsets {
		byGroup[o.Group] = append(byGroup[o.Group], source.GroupPosition{
			TopicPartition: planrecord.PartitionOf(o), Offset: o.Offset, Metadata: o.Metadata,
		})
	}
	errs, shares := make([]error, len(names)), planrecord.ShareGroupsOf(offsets)
	kafka.FindCoordinators(ctx, names)
	err := kafka.EachGroup(ctx, len(names), func(kafka source.Writer, i int) error {
		commit := kafka.CommitOffsets
		if planrecord.Has(shares, names[i]) {
			commit = kafka.AlterShareOffsets
		}
		errs[i] = commit(ctx, names[i], byGroup[names[i]])
		return nil // the other groups still get their offsets
	})
	if err = cmp.Or(append(errs, err)...); err != nil {
		return err
	}
	stored := kafkastate.FetchPositions(ctx, kafka, names, shares, planrecord.OffsetTopics(offsets))
	for _, o := range offsets {
		got, has := stored[o.Group].Offsets[planrecord.PartitionOf(o)]
		if !has {
			got.Offset = types.NoOffset
		}
		if got.Offset != o.Offset || !has && stored[o.Group].Err != nil {
			return cmp.Or(stored[o.Group].Err, fmt.Errorf("group %q does not have offset %d on %s after the commit; "+
				"stop whatever else commits for it", o.Group, o.Offset, planrecord.PartitionOf(o)))
		}
	}
	return nil
}
