package transactions

import (
	"context"
	"slices"

	"tidemark/internal/core/errcode"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/transaction"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/wire"
)

// isBehind reports whether this node's metadata does not show a promotion that a claim's leaders have seen.
// While it catches up, the coordinator could take that partition for another cluster's, and abort the transaction.
func (c *Coordinator) isBehind(claim transaction.Claim) bool {
	return slices.ContainsFunc(claim.Open, func(tp types.TopicPartition) bool {
		rec := c.recordOf(tp)
		return rec == nil || rec.IsMirror()
	})
}

// recordOf returns nil for a partition that this node's metadata lacks.
func (c *Coordinator) recordOf(tp types.TopicPartition) *meta.PartitionRecord {
	image := c.o.Image()
	t, ok := image.TopicByName(tp.Topic)
	if !ok {
		return nil
	}
	rec, _ := image.Partition(t.ID, tp.Partition)
	return rec
}

// route is leaderOf for a marker, in which it notes a failback that holds it up. If that failback ends in a
// promotion that keeps the transaction, an abort is dropped: the other cluster may have committed the
// transaction meanwhile, and the partition's leader examines that before it ends it.
func (c *Coordinator) route(e *errand) (leader types.BrokerID, gone bool) {
	leader, gone = c.leaderOf(e.tp)
	if e.m.Commit {
		return leader, gone
	}
	rec := c.recordOf(e.tp)
	if rec != nil && rec.IsMirror() {
		e.heldBy = rec.Mirror.StartID
	}
	made := rec.LastPromotion()
	promotedSince := e.heldBy != "" && made != nil && made.StartID == e.heldBy
	if promotedSince && rec.KeptTransactions[e.m.ProducerID] != "" {
		return types.NoBroker, true
	}
	return leader, gone
}

// yieldAborts leaves a kept transaction that is still open to the partition's leader, if the abort was decided without
// knowing what the other cluster did. That holds for a transaction that began here before a failback, and may hold
// for any decision of an earlier coordinator.
// It returns the errands to deliver now, and those to try again.
func (k *couriers) yieldAborts(leader types.BrokerID, errands []errand) (deliver, again []errand) {
	for _, e := range errands {
		unexamined := e.m.Inherited || e.m.BeganHere
		if e.m.Commit || !unexamined {
			deliver = append(deliver, e)
			continue
		}
		yielded, err := k.c.yield(leader, e)
		switch {
		case err != nil:
			again = append(again, e)
		case yielded:
			k.written(e)
		default:
			deliver = append(deliver, e)
		}
	}
	return deliver, again
}

func (c *Coordinator) yield(leader types.BrokerID, e errand) (bool, error) {
	rec := c.recordOf(e.tp)
	if leader == types.NoBroker || rec.LastPromotion() == nil || rec.KeptTransactions[e.m.ProducerID] == "" {
		return false, nil
	}
	neverMirrored := func(tp types.TopicPartition) bool {
		other := c.recordOf(tp)
		return other != nil && other.Mirror == nil
	}
	if !e.m.Inherited && slices.ContainsFunc(e.m.Partitions, neverMirrored) {
		return false, nil // that part is aborted, so the rest must not stay open for a commit
	}
	return c.o.Reexamine(c.ctx, leader, e.tp, e.m.ProducerID)
}

// Keep takes over a transaction that a promotion left open, if this node coordinates its id.
func (c *Coordinator) Keep(ctx context.Context, ev transaction.Keep) errcode.Code {
	if c.isBehind(ev.Claim) {
		return errcode.CoordinatorLoadInProgress
	}
	r, code := submit[transaction.CodeResponse](ctx, c.home(ev.ID), func(id transaction.RequestID) transaction.Event {
		ev.Request = id
		return ev
	})
	if code != errcode.None {
		return code
	}
	return r.Code
}

// WriteMarker ends, in a partition that this node leads, a kept transaction that no coordinator has.
func (c *Coordinator) WriteMarker(ctx context.Context, m Marker, tp types.TopicPartition) wire.ErrCode {
	return c.o.WriteMarker(ctx, m, tp)
}

// reportKept runs before the decisions are written, so that none takes effect unreported.
func (c *Coordinator) reportKept(decided []transaction.Record) {
	for _, r := range decided {
		if sources := c.o.Sources(); sources != nil && !c.o.Rules.KeptUnreported {
			sources.Ended(r.ID, r.Value)
		}
	}
}
