package driving

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/core/errcode"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/kafkaadmin"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
	"tidemark/internal/protocol/source"
)

// keepOldOffsets gives groups the positions back that Kafka deleted with rebuilt topics, in this return or an
// aborted one, unless the cutover sets them. It returns notes about the groups that it leaves out.
func (d *returnDriver) keepOldOffsets(ctx context.Context) ([]string, error) {
	deleted, err := d.renumbered(ctx, d.oldOffsetsOf(d.replacing(d.ret.Topics)))
	if err != nil {
		return nil, err
	}
	var notes note.List
	corrected, err := d.correctedOffsets(ctx, &notes)
	deleted = append(deleted, corrected...)
	if err != nil || len(deleted) == 0 {
		return notes.Messages(), err
	}
	slices.SortFunc(deleted, planrecord.CompareOffsets)
	groups, err := d.leaders.FindGroups(ctx, d.rec, d.kafka, tasks.TopicsOf(d.parts))
	if err != nil {
		return nil, err
	}
	deleted, err = d.onCopiedTopics(ctx, deleted)
	if err != nil {
		return nil, err
	}
	moving := groups.Translated(d.ret)
	skipped, err := commitWherePossible(ctx, d.kafka, slices.DeleteFunc(deleted, func(o meta.RestoredOffset) bool {
		_, moves := slices.BinarySearchFunc(moving, o, planrecord.CompareOffsets)
		return moves
	}))
	return append(notes.Messages(), skipped...), err
}

var noteForeignTopics = note.Plain("The groups have got no offsets on these topics, " +
	"because somebody else has deleted or recreated them at Kafka")

// onCopiedTopics leaves out the offsets on planned topics that are no longer those to which the copy has written.
func (d *copier) onCopiedTopics(ctx context.Context, offsets []meta.RestoredOffset) ([]meta.RestoredOffset, error) {
	view, err := kafkastate.ReadView(ctx, d.kafka, planrecord.OffsetTopics(offsets))
	if err != nil {
		return nil, err
	}
	var foreign []string
	for _, name := range planrecord.OffsetTopics(offsets) {
		if t, at := d.ret.Topic(name), view.Topics[name]; t != nil && (at == nil || at.ID != t.KafkaID) {
			foreign = append(foreign, name)
		}
	}
	d.shown.remarks.add(noteForeignTopics.Naming(foreign...)...)
	isForeign := func(o meta.RestoredOffset) bool { return slices.Contains(foreign, o.Topic) }
	return slices.DeleteFunc(slices.Clone(offsets), isForeign), nil
}

func (d *copier) oldOffsetsOf(topics []meta.ReturnTopic) []meta.RestoredOffset {
	names := planrecord.NamesOf(topics)
	return slices.DeleteFunc(slices.Clone(d.ret.OldOffsets), func(o meta.RestoredOffset) bool {
		return !planrecord.Has(names, o.Topic)
	})
}

// undoCutover resets the offsets that an unfinished cutover has committed at Kafka. It leaves out the topics that
// somebody has deleted or recreated there, because Kafka has dropped the cutover's offsets with them.
func (d *returnDriver) undoCutover(ctx context.Context, notes *note.List) error {
	if len(d.ret.Committing) == 0 {
		return nil
	}
	view, err := kafkastate.ReadView(ctx, d.kafka, tasks.TopicsOf(d.parts))
	if err != nil {
		return err
	}
	isGone := func(o meta.RestoredOffset) bool {
		at := view.Topics[o.Topic]
		return at == nil || at.ID != d.ret.Topic(o.Topic).KafkaID
	}
	present, err := kafkastate.ReadGroups(ctx, d.kafka, tasks.TopicsOf(d.parts), func(group string) bool {
		return planrecord.Has(d.ret.Committing, group)
	})
	if err != nil {
		return err
	}
	here, err := d.leaders.FindGroups(ctx, d.rec, d.kafka, tasks.TopicsOf(d.parts))
	if err != nil {
		return err
	}
	moved, err := d.renumbered(ctx, here.Translated(d.ret))
	if err != nil {
		return err
	}
	old, err := d.earlierOffsets(ctx)
	if err != nil {
		return err
	}
	atKafka := slices.DeleteFunc(present.On(tasks.TopicsOf(d.parts)), isGone)
	committed, uncertain := cutoverOffsets(atKafka, moved, old, present.Share)
	notes.AddFor(note.Plain("These share groups keep their start offsets at Kafka, "+
		"because consumers there may have set them. Check them"), uncertain...)
	if err := d.undoOffsets(ctx, committed, old, notes); err != nil {
		return err
	}
	return d.putBackCleared(ctx, slices.DeleteFunc(old, isGone), notes)
}

// putBackCleared puts back the old offsets over which a cutover has committed -1. Kafka shows those as missing.
func (d *returnDriver) putBackCleared(ctx context.Context, old []meta.RestoredOffset, notes *note.List) error {
	skipped, err := d.commitMissing(ctx, slices.DeleteFunc(old, func(o meta.RestoredOffset) bool {
		return !planrecord.Has(d.ret.Committing, o.Group)
	}))
	notes.Add(note.Notice.Of("").For(skipped...)...)
	return err
}

// cutoverOffsets returns those of Kafka's offsets that a cutover may have committed. A start offset
// has no leader epoch that would show a consumer's, so it counts only if it equals the one here.
// uncertain are the share groups with other start offsets than before. All lists are sorted.
func cutoverOffsets(atKafka, moved, old []meta.RestoredOffset, shares []string) (committed []meta.RestoredOffset, uncertain []string) {
	has := func(list []meta.RestoredOffset, o meta.RestoredOffset) bool {
		i, found := slices.BinarySearchFunc(list, o, planrecord.CompareOffsets)
		return found && list[i].Offset == o.Offset
	}
	for _, o := range atKafka {
		i, moves := slices.BinarySearchFunc(moved, o, planrecord.CompareOffsets)
		switch {
		case moves && o.Offset > moved[i].Offset: // only a consumer at Kafka gets further than the group is here
		case !planrecord.Has(shares, o.Group) || has(moved, o):
			committed = append(committed, o)
		case !has(old, o):
			uncertain = append(uncertain, o.Group)
		}
	}
	return committed, slices.Compact(uncertain)
}

// undoOffsets gives groups their earlier positions back where they still have the committed ones, which are sorted.
func (d *copier) undoOffsets(ctx context.Context, committed, old []meta.RestoredOffset, notes *note.List) error {
	if len(committed) == 0 {
		return nil
	}
	names := planrecord.GroupsOf(committed)
	present, err := kafkastate.ReadGroups(ctx, d.kafka, planrecord.OffsetTopics(committed), func(group string) bool {
		return planrecord.Has(names, group)
	})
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
	err = d.kafka.EachGroup(ctx, len(groups), func(kafka source.Writer, i int) error {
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
	skipped, err := commitWherePossible(ctx, d.kafka, earlier)
	notes.Add(note.Notice.Of("").For(skipped...)...)
	return err
}

// commitWherePossible commits sorted offsets, apart from those of groups that have members or that the user may not change.
func commitWherePossible(ctx context.Context, kafka source.Writer, offsets []meta.RestoredOffset) ([]string, error) {
	if len(offsets) == 0 {
		return nil, nil
	}
	names := planrecord.GroupsOf(offsets)
	present, err := kafkastate.ReadGroups(ctx, kafka, planrecord.OffsetTopics(offsets), func(group string) bool {
		return planrecord.Has(names, group)
	})
	if err != nil {
		return nil, err
	}
	denied, err := kafka.DeniedGroups(ctx, names)
	if err != nil {
		return nil, err
	}
	skipped := append(present.Running(offsets), denied...)
	offsets = slices.DeleteFunc(slices.Clone(offsets), func(o meta.RestoredOffset) bool { return slices.Contains(skipped, o.Group) })
	notes := note.Plain("These groups did not get their earlier offsets at Kafka back, " +
		"because they have members or the user lacks Read on them").Naming(skipped...)
	return notes, commitOffsets(ctx, kafka, offsets)
}

// putBackRebuilt gives an aborted rebuild's topics their existence and their groups back. Their
// records are here and in the vault, and only another return can complete them.
func (d *returnDriver) putBackRebuilt(ctx context.Context, restored bool) ([]string, error) {
	view, err := kafkastate.ReadView(ctx, d.kafka, tasks.TopicsOf(d.parts))
	if err != nil {
		return nil, err
	}
	var notes note.List
	var missing, created []meta.ReturnTopic
	for _, t := range d.ret.Topics {
		at := view.Topics[t.Name]
		if t.Mode == meta.ModeRebuild && at == nil && !d.ret.Prepared {
			missing = append(missing, t)
		}
		if at != nil && t.Recreates() && (at.ID == t.KafkaID) == d.ret.Prepared {
			created = append(created, t)
		}
	}
	for i, err := range d.createTopics(ctx, view, missing, writeback.Before) {
		if err == nil {
			return nil, fmt.Errorf("topic %s has been created again, and needs its settings and groups", missing[i].Name)
		}
		if !kafkaadmin.IsRefusal(err) || source.CodeOf(err) == errcode.SaslAuthenticationFailed {
			return nil, err
		}
		notes.Add(note.Plain("Topic %s is MISSING at Kafka, which refuses to create it: %v. "+
			"Once it allows that, run the return again.", missing[i].Name, err))
	}
	if len(created) == 0 || restored {
		return notes.Messages(), nil
	}
	rebuilt := d.replacing(created)
	notes.AddFor(note.Plain("Kafka's earlier topics cannot be put back, because the rebuild has deleted them. "+
		"They may be INCOMPLETE there, and their unmirrored records are in the vault. To complete them, run the return again"),
		planrecord.NamesOf(rebuilt)...)
	stale, err := d.clearUnprepared(ctx, view, created)
	if err != nil {
		return nil, err
	}
	offsets, err := d.renumbered(ctx, d.oldOffsetsOf(rebuilt))
	if err != nil {
		return nil, err
	}
	skipped, err := d.commitMissing(ctx, offsets)
	return slices.Concat(notes.Messages(), stale, skipped), err
}

// commitMissing commits those of the sorted offsets for which the group has none, because it may have consumed since.
func (d *copier) commitMissing(ctx context.Context, offsets []meta.RestoredOffset) ([]string, error) {
	if len(offsets) == 0 {
		return nil, nil
	}
	names := planrecord.GroupsOf(offsets)
	present, err := kafkastate.ReadGroups(ctx, d.kafka, planrecord.OffsetTopics(offsets), func(group string) bool {
		return planrecord.Has(names, group)
	})
	if err != nil {
		return nil, err
	}
	return commitWherePossible(ctx, d.kafka, slices.DeleteFunc(offsets, func(o meta.RestoredOffset) bool {
		_, has := present.Offsets[o.Group].Offsets[planrecord.PartitionOf(o)]
		return has
	}))
}

// clearUnprepared does the part of an interrupted preparation that created topics need even after an abort.
func (d *returnDriver) clearUnprepared(ctx context.Context, view kafkastate.View, created []meta.ReturnTopic) ([]string, error) {
	if d.ret.Prepared {
		return nil, nil
	}
	return d.clearStale(ctx, view, created, writeback.During)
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
