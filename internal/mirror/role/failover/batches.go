package failover

import (
	"cmp"
	"context"
	"math"
	"slices"

	"tidemark/internal/base/clock"
	"tidemark/internal/broker/coordinator"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
)

// A node that leads many partitions promotes them in batches (R23). It first stops copying all of
// them, so their ends and the reported loss do not depend on the batch. Applications are let in
// after the first batch, once the groups' offsets have been lowered to the ends of all partitions.

// frozen is a partition that no longer copies, and waits for its batch.
type frozen struct {
	promoting
	// end is where it will be promoted. It is NoOffset if the promotion may change what clients read.
	end types.Offset
	// grewAt is when the source was last seen to append to it, or else the time of its newest record, or 0.
	grewAt types.Millis
}

// promoteInBatches returns the ends to which it has lowered the groups' offsets.
func (pr *Promoter) promoteInBatches(ctx context.Context, todo []promoting, began types.Millis, faults map[types.TopicPartition]string) (map[types.TopicPartition]types.Offset, error) {
	size := int(pr.link.Settings().PromotionBatch)
	batch, rest := firstBatch(pr.freeze(ctx, todo), pr.demand, size)
	defer func() { pr.thaw(rest) }()
	if err := pr.promoteFrozen(ctx, batch, faults); err != nil {
		return nil, err
	}
	lowered := pr.lowerAhead(ctx, rest, began, faults)
	if lowered != nil {
		pr.usable.Store(&todo[0].start)
	}
	for len(rest) > 0 {
		batch, rest = nextBatch(rest, pr.demand, size)
		if err := pr.promoteFrozen(ctx, batch, faults); err != nil {
			return nil, err
		}
	}
	return lowered, nil
}

// freeze halts the copiers. No others take their place until thaw.
func (pr *Promoter) freeze(ctx context.Context, todo []promoting) []frozen {
	list := make([]frozen, len(todo))
	var unknown []*frozen
	for i, p := range todo {
		pr.promotions.Begin(p.id)
		list[i] = frozen{promoting: p, end: types.NoOffset}
		c := pr.copiers.Halt(p.id)
		if c != nil {
			list[i].end = c.FinalEnd()
		}
		if list[i].end == types.NoOffset {
			unknown = append(unknown, &list[i])
		}
		if c.HasSeenSource() {
			list[i].grewAt = c.GrewAt()
		} else if l := p.part.Log(); l != nil { // the node has started since the source died
			list[i].grewAt = max(l.NewestTimestamp(), 0)
		}
	}
	_ = clock.Each(ctx, len(unknown), preparedAtOnce, func(i int) { // an end that stays unknown joins the first batch
		p := unknown[i]
		p.end = pr.copiers.FinalEndOnShard(ctx, p.id, p.part)
	})
	now, mirror := pr.link.Node.Now(), pr.link.Record()
	for i := range list {
		p := &list[i]
		p.frozenAt = now
		if mirror.Cut == nil || mirror.Cut.StartID != mirror.StartID {
			continue
		}
		if at, ok := core.CutOf(mirror, p.id, mirror.StartID); !ok || at != p.end {
			p.end = types.NoOffset
		}
	}
	return list
}

func (pr *Promoter) thaw(list []frozen) {
	for _, p := range list {
		pr.promotions.Settle(p.id)
	}
}

func (pr *Promoter) promoteFrozen(ctx context.Context, batch []frozen, faults map[types.TopicPartition]string) error {
	defer pr.thaw(batch)
	todo := make([]promoting, len(batch))
	for i, p := range batch {
		todo[i] = p.promoting
	}
	return pr.promoteAll(ctx, todo, faults)
}

// firstBatch has every partition whose end is not final or that a client waits for, and at most
// size of those that grew last. The rest are ordered by that time too.
func firstBatch(list []frozen, demand *Demand, size int) (batch, rest []frozen) {
	slices.SortStableFunc(list, func(a, b frozen) int { return cmp.Compare(b.grewAt, a.grewAt) })
	batch, others := demand.split(list)
	for i, p := range others {
		if p.end == types.NoOffset || p.grewAt > 0 && i < size {
			batch = append(batch, p)
		} else {
			rest = append(rest, p)
		}
	}
	return batch, rest
}

// nextBatch has the partitions that clients wait for, filled up to size.
func nextBatch(list []frozen, demand *Demand, size int) (batch, rest []frozen) {
	awaited, others := demand.split(list)
	n := min(max(size-len(awaited), 0), len(others))
	return append(awaited, others[:n]...), others[n:]
}

// lowerAhead brings the groups' offsets in line with the promoted partitions and with those that
// still wait. It returns their ends, or nil if anything has failed so far.
func (pr *Promoter) lowerAhead(ctx context.Context, waiting []frozen, began types.Millis, faults map[types.TopicPartition]string) map[types.TopicPartition]types.Offset {
	ctx, cancel := clock.WithTimeout(ctx, host.ForSize(pr.link.Node.Image(), host.ServingTimeout))
	defer cancel()
	cuts := pr.servedEnds(ctx, pr.link.Node.Image(), nil, began, faults)
	if len(faults) > 0 {
		return nil
	}
	for _, p := range waiting {
		cuts = append(cuts, coordinator.Cut{TopicPartition: p.tp, Offset: p.end, OwnEpoch: math.MaxInt32, OwnSince: p.frozenAt + LateSyncMs})
	}
	if err := pr.adjustGroups(ctx, cuts); err != nil {
		pr.link.NoteFault(host.SyncGroups, err)
		return nil
	}
	ends := make(map[types.TopicPartition]types.Offset, len(cuts))
	for _, c := range cuts {
		ends[c.TopicPartition] = c.Offset
	}
	return ends
}
