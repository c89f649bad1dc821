package sourcerestore

import (
	"context"
	"fmt"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/mirror/tokafka/kafkareturn/halts"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
	"tidemark/internal/mirror/tokafka/kafkareturn/localstate"
	"tidemark/internal/mirror/tokafka/kafkareturn/running"
	"tidemark/internal/protocol/source"
)

// affectedGroups reads the groups whose offsets a restore sets or deletes. It fails if one of them has no coordinator,
// except in an abort, which must give the records back nevertheless.
func affectedGroups(ctx context.Context, kafka source.Writer, ret *meta.Return) (kafkastate.Groups, error) {
	names := planrecord.GroupsOf(ret.ToSource.Offsets)
	topics := planrecord.Sorted(slices.Concat(planrecord.NamesOf(ret.Topics), planrecord.OffsetTopics(ret.ToSource.Offsets)))
	isAffected := func(group string) bool { return planrecord.Has(names, group) || ret.ToSource.Replace }
	groups, err := kafkastate.ReadGroups(ctx, kafka, topics, isAffected)
	if err != nil || ret.IsUndoing() {
		return groups, err
	}
	known := slices.Compact(planrecord.Sorted(slices.Concat(names, planrecord.GroupsOf(ret.OldOffsets))))
	unlisted := slices.DeleteFunc(known, func(group string) bool { return !isAffected(group) || planrecord.Has(groups.All, group) })
	return groups, checkAbsent(ctx, kafka, unlisted)
}

// checkAbsent fails unless the coordinators confirm that groups which Kafka has not listed have no offsets.
func checkAbsent(ctx context.Context, kafka source.Writer, unlisted []string) error {
	var found map[string]source.GroupOffsets
	err := halts.Await(ctx, func() error {
		found = kafka.GroupOffsets(ctx, unlisted, false)
		return source.FirstUnserved(found)
	})
	if err != nil {
		return err
	}
	for _, name := range unlisted {
		if len(found[name].Offsets) > 0 { // its coordinator has come back since the listing
			return fmt.Errorf("the source has not listed group %q, although the group has offsets", name)
		}
	}
	return nil
}

// checkOffsetsFit fails if a restore of offsets alone has been overtaken since its plan.
func (d *driver) checkOffsetsFit(ctx context.Context) error {
	if len(d.Ret.Topics) > 0 {
		return nil
	}
	topics := planrecord.OffsetTopics(d.Ret.ToSource.Offsets)
	view, err := kafkastate.ReadView(ctx, d.Kafka, topics)
	if err != nil {
		return err
	}
	spans, err := view.Spans(ctx, d.Kafka, topics)
	if err != nil {
		return err
	}
	image := d.Env.Node.Image()
	for _, o := range d.Ret.ToSource.Offsets {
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

// giveGroupsBack commits the earlier offsets on topics that an abort cannot complete, where Kafka has the partition.
// It leaves out a topic that somebody else has created, in which the offsets would mean other records.
func (d *driver) giveGroupsBack(ctx context.Context, topics []meta.ReturnTopic, notes *note.List) error {
	view, err := kafkastate.ReadView(ctx, d.Kafka, planrecord.NamesOf(topics))
	if err != nil {
		return err
	}
	spans, err := view.Spans(ctx, d.Kafka, planrecord.NamesOf(topics))
	if err != nil {
		return err
	}
	var offsets []meta.RestoredOffset
	for _, o := range d.OldOffsetsOf(topics) {
		switch span := spans[o.Topic]; {
		case int(o.Partition) >= len(span.Ends):
		case d.isOwn(*d.Ret.Topic(o.Topic), span):
			offsets = append(offsets, o)
		default:
			notes.AddFor(running.NoteForeignTopics, o.Topic)
		}
	}
	skipped, err := d.CommitMissing(ctx, offsets)
	notes.Add(note.Notice.Of("").For(skipped...)...)
	return err
}

// beforeHalt gives the groups back if an error is about to halt an undo. A retry takes the halt's place until that has worked.
func (d *driver) beforeHalt(ctx context.Context, cause error) error {
	if !d.Ret.IsUndoing() || !halts.IsPermanent(cause) {
		return cause
	}
	var notes note.List
	switch err := d.giveGroupsBack(ctx, d.Ret.Topics, &notes); {
	case halts.IsPermanent(err):
		return fmt.Errorf("%w. The groups have not got their offsets back: %s", cause, err.Error())
	case err != nil:
		return err
	}
	d.Progress.Remarks.Add(notes.Messages()...)
	return cause
}
