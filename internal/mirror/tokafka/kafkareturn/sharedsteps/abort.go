package sharedsteps

import (
	"context"
	"errors"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/kafkaadmin"
	"tidemark/internal/mirror/tokafka/kafkareturn/halts"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
	"tidemark/internal/mirror/tokafka/kafkareturn/running"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
	"tidemark/internal/protocol/source"
)

// PutBack is the end of a return's abort, and follows SettleReturn. It removes the rehearsal, and gives rebuilt topics
// their groups back.
func (d *Steps) PutBack(ctx context.Context, restored bool, undo running.UndoCutover) (running.Change, error) {
	if err := d.RemoveRehearsal(ctx); err != nil {
		return nil, err
	}
	if !d.Ret.Prepared {
		if err := d.EndProbe(ctx); err != nil {
			return nil, err
		}
	}
	notes, err := d.putBackRebuilt(ctx, restored)
	if err != nil {
		return nil, err
	}
	var kept note.List
	var placed map[string][]meta.PlacedOffset
	if !restored {
		placed, err = d.putBackOffsets(ctx, undo, &kept)
		if err != nil {
			return nil, err
		}
	}
	return func(r *meta.Return) {
		r.Notes = slices.Concat(r.Notes, notes, kept.Messages())
		for i, t := range r.Topics {
			r.Topics[i].Placed = slices.Concat(t.Placed, placed[t.Name])
		}
	}, nil
}

// Settle comes before an abort reads Kafka. The operation's last request may still be on its way,
// and brokers learn of a change later than the controller that has accepted it. unprepared runs last, if topics
// may have been changing.
func (d *Steps) Settle(ctx context.Context, unprepared running.Step) error {
	if err := d.LetRequestsLand(ctx); err != nil {
		return err
	}
	if d.Ret.Prepared || len(d.Ret.Topics) == 0 { // every creation and deletion has been seen
		return nil
	}
	names := d.rehearsal().Names(d.replacing(d.Ret.Topics))
	for _, t := range d.Ret.Topics {
		if t.Recreates() {
			names = append(names, t.Name)
		}
	}
	if err := kafkaadmin.AwaitTopicsKnown(ctx, d.Kafka, names); err != nil {
		return err
	}
	return unprepared(ctx)
}

// SettleReturn is Settle for a return.
func (d *Steps) SettleReturn(ctx context.Context) error { return d.Settle(ctx, d.awaitRebuildSeen) }

// awaitRebuildSeen waits while a broker shows the old id of a topic whose leaders have the new, empty one.
// Its existence proves nothing, because a rebuild creates the topic right after the deletion.
func (d *Steps) awaitRebuildSeen(ctx context.Context) error {
	rebuilt := d.replacing(d.Ret.Topics)
	if len(rebuilt) == 0 {
		return nil
	}
	err := halts.Await(ctx, func() error {
		view, err := kafkastate.ReadView(ctx, d.Kafka, planrecord.NamesOf(rebuilt))
		if err != nil {
			return err
		}
		var old []tasks.Part
		for _, t := range rebuilt {
			if at := view.Topics[t.Name]; at != nil && at.ID == t.KafkaID {
				old = append(old, tasks.PartsOf(t)...)
			}
		}
		if mayBeReplaced(d.Ret, view.Bounds(ctx, d.Kafka, tasks.PartitionsIn(old))) {
			return errUnsettled
		}
		return nil
	})
	if errors.Is(err, errUnsettled) { // the brokers have had their time, so a leader is down or has lost records
		return nil
	}
	return err
}

var errUnsettled = errors.New("the brokers disagree on a rebuilt topic")

// mayBeReplaced reports whether a leader has fewer records than the plan says, or no longer has the partition.
func mayBeReplaced(ret *meta.Return, bounds map[types.TopicPartition]*source.Bounds) bool {
	for tp, b := range bounds {
		if b.Err != nil || b.End < ret.Topic(tp.Topic).Partitions[tp.Partition].End {
			return true
		}
	}
	return false
}
