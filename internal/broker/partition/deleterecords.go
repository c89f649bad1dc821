package partition

import (
	"context"
	"errors"
	"slices"

	"tidemark/internal/base/assert"
	"tidemark/internal/base/clock"
	"tidemark/internal/broker/api"
	"tidemark/internal/core/standby/txnhistory"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/wire"
	"tidemark/internal/storage/log"
)

// deleteOp waits for the in-sync replicas to raise their log starts.
type deleteOp struct {
	at   types.Offset // reached by the low watermark, it is done
	low  types.Offset
	err  error
	done chan struct{} // closed when low or err is set
	// isReleased is set once a return to Kafka has given up the records.
	isReleased bool
}

// errReturning means that a return to Kafka may still need the records below deleteOp.at.
var errReturning = errors.New("the records are being returned")

// DeleteRecords implements api.Partition: it raises the log start, and waits until
// every in-sync replica has stored it (KIP-107). The context's end leaves the records deleted
// here, and on the others as they hear of it.
func (p *Partition) DeleteRecords(ctx context.Context, before types.Offset) (types.Offset, error) {
	op := &deleteOp{done: make(chan struct{})}
	err := p.Do(ctx, func(o *Owned) error { return p.deleteBefore(o, before, op) })
	if errors.Is(err, errReturning) {
		op.isReleased = true
		err = p.env.releaseRecords(ctx, p.tp, op.at)
		if err == nil {
			err = p.Do(ctx, func(o *Owned) error { return p.deleteBefore(o, op.at, op) })
		}
	}
	if err != nil {
		return types.NoOffset, err
	}
	if _, err := p.shard.wait(ctx, clock.Forever, op.done); err != nil {
		if ctx.Err() != nil {
			return types.NoOffset, wire.Errorf(wire.ErrRequestTimedOut, "timed out waiting for the in-sync and eligible "+
				"replicas of %s to advance their log start offsets to %d; the deletion continues", p.tp, op.at)
		}
		return types.NoOffset, outcomeOf(err)
	}
	return op.low, op.err
}

func (p *Partition) deleteBefore(o *Owned, before types.Offset, op *deleteOp) error {
	s := p.serving.Load()
	if err := s.mayAppend(p.tp, api.AppendRequest{Acks: 1, LeaderEpoch: types.NoLeaderEpoch}); err != nil {
		return err
	}
	if p.mayBeReplaced(s.registration) {
		return errLapsed
	}
	if !s.deletes {
		return wire.Errorf(wire.ErrPolicyViolation, "Records of %s can't be deleted: cleanup.policy does not include delete.", p.tp)
	}
	view := o.Log().View()
	if before == types.NoOffset {
		before = view.HighWatermark
	}
	switch {
	case !p.isReturning() || op.isReleased:
	case txnhistory.IsRepartition(p.tp.Topic): // Streams gets the unchanged log start, and purges again at Kafka
		before = view.LogStart
	case view.LogStart < before && before <= view.HighWatermark:
		op.at = before
		return errReturning
	}
	at, err := o.Log().DeleteRecords(before)
	if errors.Is(err, log.ErrOutOfRange) {
		return wire.ErrOffsetOutOfRange
	}
	if err != nil {
		return p.storageFault(err)
	}
	// Asked for less than what is gone already, it is done at that.
	op.at = min(before, at)
	p.deletes = append(p.deletes, op)
	return nil // Do looks at it now, and after each fetch of a follower
}

// abandonDeletes ends the deletions that wait: the next leader knows nothing of them.
func (p *Partition) abandonDeletes(err error) {
	for _, op := range p.deletes {
		op.err = err
		close(op.done)
	}
	p.deletes = nil
}

// settleDeletes answers the deletions that every in-sync replica has carried out. They wait while the ELR has a
// member, because its election would bring the records back.
func (p *Partition) settleDeletes() {
	if len(p.deletes) == 0 || !p.leads() || len(p.record.ELR) > 0 {
		return
	}
	own := p.durableStart(p.log.View())
	low := p.leader.LowWatermark(own)
	if p.env.rules.DeleteAtOnce {
		low = own
	}
	checkLow(p.tp, low, own)
	p.deletes = slices.DeleteFunc(p.deletes, func(op *deleteOp) bool {
		if low < op.at {
			return false
		}
		op.low = low
		close(op.done)
		return true
	})
	if len(p.deletes) == 0 {
		p.deletes = nil
	}
}

// checkLow states that nobody's deletion is answered by what this leader itself still holds.
func checkLow(tp types.TopicPartition, low, own types.Offset) {
	// Invariant I-233: the low watermark is at most the leader's own log start.
	assert.That(low <= own, "I-233: %s: low watermark %d above the log start %d", tp, low, own)
}

// isReturning reports whether a return to Kafka needs the log's records to stay.
func (p *Partition) isReturning() bool {
	return p.env.image != nil && p.env.image().IsReturning(p.tp.Topic)
}
