package transactions

import (
	"context"
	"slices"

	"tidemark/internal/core/errcode"
	"tidemark/internal/core/transaction"
	"tidemark/internal/core/types"
	"tidemark/internal/wire"
)

// isBehind reports whether this node's metadata does not show a promotion that a claim's leaders have seen.
// While it catches up, the coordinator could take that partition for another cluster's, and abort the transaction.
func (c *Coordinator) isBehind(claim transaction.Claim) bool {
	image := c.o.Image()
	return slices.ContainsFunc(claim.Open, func(tp types.TopicPartition) bool {
		t, ok := image.TopicByName(tp.Topic)
		if !ok {
			return true
		}
		rec, _ := image.Partition(t.ID, tp.Partition)
		return rec == nil || rec.IsMirror()
	})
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
