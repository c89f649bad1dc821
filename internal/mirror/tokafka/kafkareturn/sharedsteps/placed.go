package sharedsteps

import (
	"context"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
	"tidemark/internal/mirror/tokafka/kafkareturn/running"
)

// translatePlaced returns the offsets that the plan's Placed groups need in the copy, and their local positions.
func (d *Steps) translatePlaced(ctx context.Context) (needed []meta.RestoredOffset, local []types.Offset, err error) {
	for _, t := range d.Ret.Topics {
		for _, placed := range t.Placed {
			key := meta.RestoredOffset{Group: placed.Group, Topic: t.Name, Partition: placed.Partition}
			i, found := slices.BinarySearchFunc(d.Ret.OldOffsets, key, planrecord.CompareOffsets)
			if found {
				o := d.Ret.OldOffsets[i]
				o = planrecord.MovedTo(o, t.Partitions[o.Partition].Map.Position(placed.Local))
				needed, local = append(needed, o), append(local, placed.Local)
			}
		}
	}
	needed, err = d.translate(ctx, needed)
	return needed, local, err
}

// correctedOffsets returns new values, sorted, for those offsets of aborted returns that do not fit the copy.
// A share group's is set even if it fits. It leaves out the offsets that somebody has changed since the plan.
func (d *Steps) correctedOffsets(ctx context.Context, notes *note.List) ([]meta.RestoredOffset, error) {
	needed, _, err := d.translatePlaced(ctx)
	if err != nil || len(needed) == 0 {
		return nil, err
	}
	slices.SortFunc(needed, planrecord.CompareOffsets)
	present, err := kafkastate.ReadGroupsOf(ctx, d.Kafka, needed)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(needed, func(o meta.RestoredOffset) bool {
		i, _ := slices.BinarySearchFunc(d.Ret.OldOffsets, o, planrecord.CompareOffsets)
		now, has := present.Offsets[o.Group].Offsets[planrecord.PartitionOf(o)]
		old := d.Ret.OldOffsets[i].Offset
		if planrecord.IsLost(d.Ret.Topic(o.Topic), o) {
			return has
		}
		if o.Offset < old && old < now.Offset {
			notes.AddFor(note.Plain("These groups may have SKIPPED records at Kafka, "+
				"if they consumed there before the return could lower their offsets. Check them"), o.Group)
		}
		return !has || now.Offset != old || now.Offset == o.Offset && !planrecord.IsShareStart(o)
	}), nil
}

// putBackOffsets is the part of an abort that makes Kafka's group offsets fit the records that stay there.
// It returns the placedOffsets.
func (d *Steps) putBackOffsets(ctx context.Context, undo running.UndoCutover, notes *note.List) (map[string][]meta.PlacedOffset, error) {
	earlier, err := d.earlierOffsets(ctx)
	if err == nil {
		err = undo(ctx, earlier, notes)
	}
	if err != nil || !d.Ret.Prepared {
		return nil, err
	}
	corrected, err := d.correctedOffsets(ctx, notes)
	if err != nil {
		return nil, err
	}
	// If an abort cannot translate an offset, it gets the copy's first one. That must not replace a translated offset.
	corrected = slices.DeleteFunc(corrected, func(o meta.RestoredOffset) bool {
		t := d.Ret.Topic(o.Topic)
		return t.Series != "" && o.Offset == t.Partitions[o.Partition].Begin
	})
	skipped, err := running.CommitWherePossible(ctx, d.Kafka, corrected)
	if err != nil {
		return nil, err
	}
	notes.Add(note.Notice.Of("").For(skipped...)...)
	return d.placedOffsets(ctx)
}

// placedOffsets returns, by topic, the offsets that this return may have given to Kafka's own groups.
// An abort stores them for the next return.
func (d *Steps) placedOffsets(ctx context.Context) (map[string][]meta.PlacedOffset, error) {
	given, local, err := d.translatePlaced(ctx)
	if err != nil {
		return nil, err
	}
	rebuilt := d.OldOffsetsOf(d.replacing(d.Ret.Topics))
	for _, o := range rebuilt {
		local = append(local, o.Offset)
	}
	rebuilt, err = d.translate(ctx, rebuilt)
	placed := map[string][]meta.PlacedOffset{}
	for i, o := range append(given, rebuilt...) {
		placed[o.Topic] = append(placed[o.Topic], meta.PlacedOffset{
			Group: o.Group, Partition: o.Partition, Kafka: o.Offset, Local: local[i],
		})
	}
	return placed, err
}

// earlierOffsets returns the plan's OldOffsets as they apply to Kafka's present topics.
func (d *Steps) earlierOffsets(ctx context.Context) ([]meta.RestoredOffset, error) {
	rebuilt, err := d.translate(ctx, d.OldOffsetsOf(d.replacing(d.Ret.Topics)))
	all := slices.Clone(d.Ret.OldOffsets)
	for _, o := range rebuilt {
		i, _ := slices.BinarySearchFunc(all, o, planrecord.CompareOffsets)
		all[i] = o
	}
	return all, err
}
