package asguest

import (
	"context"
	"errors"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/kafkareturn/halts"
	"tidemark/internal/mirror/tokafka/kafkareturn/running"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
)

const (
	// shortRound is the duration of a round after which the copy counts as caught up.
	shortRound = 2 * time.Second
	// endsInterval is how often a long round tells the nodes how far Kafka is, and reads their ends again for the status.
	endsInterval = time.Second
)

// roundTime is 0 unless the last round has succeeded.
type roundTime struct{ took time.Duration }

// position is where all of a partition's replicas are at Kafka.
type position struct {
	end   types.Offset
	epoch types.LeaderEpoch
}

// CatchUp waits until Kafka has all records that are committed here now. In the phase verifying, it is done once these rounds
// are short, or have stopped shrinking.
func (d *Return) CatchUp(ctx context.Context, _ bool) (running.Advance, error) {
	last := running.Remember[roundTime](d.Progress)
	began, previous := clock.Now(ctx), last.took
	last.took = 0
	ends, err := d.readEnds(ctx, false)
	if err == nil {
		_, err = d.awaitEnds(ctx, ends, false)
	}
	if err != nil {
		return running.Advance{}, err
	}
	if d.Ret.Phase == meta.ReturnCopying {
		corrected, err := d.CorrectOffsets(ctx)
		return running.Advance{IsDone: err == nil, Change: corrected}, err
	}
	last.took = clock.Since(ctx, began)
	return d.EndRound(last.took, previous, shortRound), d.CheckTopics()
}

// Drain waits until every replica at Kafka ends exactly where the fenced log does.
func (d *Return) Drain(ctx context.Context) (err error) {
	d.drained = nil
	var ends map[types.TopicPartition]types.Offset
	err = halts.Await(ctx, func() (err error) {
		ends, err = d.readEnds(ctx, true)
		return err
	})
	if err != nil {
		return err
	}
	d.drained, err = d.awaitEnds(ctx, ends, true)
	return err
}

// Release stores what Drain has proved. The guest hands the partitions back only afterwards, so that a cutover which fails
// leaves it their leader.
func (d *Return) Release(context.Context) (running.Advance, error) {
	if d.drained == nil {
		return running.Advance{}, errors.New("the last records have not been copied")
	}
	return running.Advance{IsDone: true, Change: func(r *meta.Return) {
		for tp, at := range d.drained {
			p := &r.Topic(tp.Topic).Partitions[tp.Partition]
			p.Verified, p.NextEpoch = at.end, at.epoch+1
			r.Records += copiedOffsets(*p, at.end)
		}
	}}, d.CheckTopics()
}

// copiedOffsets counts what Kafka has fetched of a partition once it is at an offset.
func copiedOffsets(p meta.ReturnPartition, at types.Offset) int64 {
	return int64(max(0, at-max(p.Begin, p.Trim)))
}

// awaitEnds returns Kafka's positions once they have reached the ends, in leader epochs above those here.
func (d *Return) awaitEnds(
	ctx context.Context, ends map[types.TopicPartition]types.Offset, isFinal bool,
) (map[types.TopicPartition]position, error) {
	positions := make(map[types.TopicPartition]position, len(d.Parts))
	shown, readAt := ends, clock.Now(ctx)
	err := d.await(ctx, func(r report) verdict {
		if !isFinal && clock.Since(ctx, readAt) >= endsInterval {
			if newer, err := d.readEnds(ctx, false); err == nil { // the next round reports a failure
				shown = newer
			}
			readAt = clock.Now(ctx)
		}
		d.observe(shown)
		var sum tally
		image := d.Env.Node.Image()
		for _, p := range d.Parts {
			t, end := r.topic(p.Topic, d.Ret.Topic(p.Topic).KafkaID), ends[p.TopicPartition]
			at := position{end: types.NoOffset, epoch: types.NoLeaderEpoch}
			if int(p.Partition) < min(len(t.Copied), len(t.Epochs)) {
				at = position{end: t.Copied[p.Partition], epoch: t.Epochs[p.Partition]}
			}
			if isFinal && at.end > end {
				return verdict{obstacle: halts.Errorf(meta.HaltMismatch, "%s ends at offset %d at Kafka, and at %d here; "+
					"abort the return and start a new one", p.TopicPartition, at.end, end)}
			}
			rec, _ := image.Partition(p.ID, p.Partition)
			positions[p.TopicPartition] = at
			sum.add(p.TopicPartition, at.end >= end && at.epoch >= neededEpoch(rec, d.Ret), t.Obstacles[p.Partition])
		}
		return sum.verdict()
	})
	if err != nil {
		return nil, err
	}
	return positions, nil
}

// observe gives the status Kafka's positions. A replica's fetch shows what it has, so nothing is read back.
func (d *Return) observe(ends map[types.TopicPartition]types.Offset) {
	results := make([]tasks.Result, len(d.Parts))
	for i, p := range d.Parts {
		t := d.Ret.Topic(p.Topic)
		plan := t.Partitions[p.Partition]
		copied := max(plan.Begin, d.desk.followedTo(t.KafkaID, p.Partition))
		results[i] = tasks.Result{
			TopicPartition: p.TopicPartition, Copied: copied, Verified: copied, End: max(copied, ends[p.TopicPartition]),
			Records: copiedOffsets(plan, copied),
		}
	}
	d.Progress.Observe(results)
}
