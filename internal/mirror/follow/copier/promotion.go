package copier

import (
	"context"
	"errors"
	"sync"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
)

// Promotions tracks the partitions of a node whose promotion has an unknown outcome. It
// outlives the Set of a mirror that is altered meanwhile.
type Promotions struct {
	current func(mirror string) *Set
	settled func(id meta.PartitionID)

	mu        sync.Mutex
	unsettled map[meta.PartitionID]int // guarded by mu
}

// NewPromotions returns an empty tracker. current finds a mirror's present Set, or nil;
// settled is called when the outcome of a promotion becomes known.
func NewPromotions(current func(mirror string) *Set, settled func(id meta.PartitionID)) *Promotions {
	return &Promotions{current: current, settled: settled, unsettled: map[meta.PartitionID]int{}}
}

// Begin says that a partition's promotion, or the abandon of its start, is being
// made: until its outcome is certain no copier may go on beside it, of this run or of one that takes its place.
//
// Invariant I-251 (R23): no copier is made while a promotion isn't known to have happened, or not.
func (p *Promotions) Begin(id meta.PartitionID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.unsettled[id]++
}

// Settle ends what Begin began, and has the partition looked at again.
func (p *Promotions) Settle(id meta.PartitionID) {
	p.mu.Lock()
	if p.unsettled[id]--; p.unsettled[id] == 0 {
		delete(p.unsettled, id)
	}
	p.mu.Unlock()
	p.settled(id)
}

// IsUnsettled reports whether a promotion of the partition has an unknown outcome.
func (p *Promotions) IsUnsettled(id meta.PartitionID) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.unsettled[id] > 0
}

// LockPromotion waits until no other failover or abandon works on the mirror's partitions.
func (set *Set) LockPromotion(ctx context.Context) (unlock func(), err error) {
	if _, err := clock.Wait(ctx, clock.Forever, set.promoting); err != nil {
		return nil, err
	}
	return func() { set.promoting <- struct{}{} }, nil
}

// Replace shares the promotion lock of the mirror's previous set, on which a failover may
// still be working. Call it before the set is used.
func (set *Set) Replace(old *Set) { set.promoting = old.promoting }

// PromotionStep returns the mirror's mirror.promotion.step.
func (set *Set) PromotionStep() int32 { return set.link.Settings().PromotionStep }

// Halt ends the copying of a partition whose end is about to be decided on, and gives its
// copier, nil if there is none. Begin comes before: until that is settled no other is made.
func (set *Set) Halt(id meta.PartitionID) *Copier {
	if now := set.promotions.current(set.link.Name); now != nil && now != set {
		now.Drop(id) // the mirror was altered since
	}
	c := set.Copier(id)
	if c != nil {
		c.halted.Store(true)
		set.stopFetching(c, ^uint64(0))
	}
	return c
}

// isFinal reports whether a promotion would neither truncate the log nor end a transaction in it.
func (c *Copier) isFinal(o host.Owned, rec *meta.PartitionRecord, own *core.Own) bool {
	return c.leading && !c.carrier.IsHolding() && len(o.Log().OpenTransactions()) == 0 && core.Promotable(rec, "", own) == nil
}

// FinalEnd returns the offset at which a halted copier's log will be promoted, without waiting for
// the shard. It is NoOffset if that is not certain, or if the promotion must change the log.
func (c *Copier) FinalEnd() types.Offset {
	if c.stepping.Load() {
		return types.NoOffset
	}
	if s := c.status.Load(); s != nil && s.isFinal {
		return s.end
	}
	return types.NoOffset
}

// FinalEndOnShard is FinalEnd with a wait for the shard. It also serves a halted partition whose copier is in
// the middle of a step, or has yet to make its first one, as just after a node's start.
func (set *Set) FinalEndOnShard(ctx context.Context, id meta.PartitionID, part host.Partition) types.Offset {
	c, end := set.Copier(id), types.NoOffset
	if c == nil {
		c = set.Unstarted(id, part)
	}
	err := part.Do(ctx, func(o host.Owned) error {
		rec, _ := o.Record()
		own := c.own(o)
		c.leading = o.Leading()
		if rec != nil && c.isFinal(o, rec, &own) {
			end = own.LogEnd
		}
		return nil
	})
	if err != nil {
		return types.NoOffset
	}
	return end
}

// HasSeenSource reports whether the copier has had a fetch response. It is false for nil.
func (c *Copier) HasSeenSource() bool { return c != nil && c.seen.Load() != nil }

// GrewAt returns when the source was last seen to append to the partition, or 0.
func (c *Copier) GrewAt() types.Millis { return types.Millis(c.grewAt.Load()) }

// IsBusy reports whether the source has lately appended to a partition. No partition of a nil set is busy.
func (set *Set) IsBusy(id meta.PartitionID) bool {
	if set == nil {
		return false
	}
	c := set.Copier(id)
	return c != nil && c.GrewAt() > 0 && c.now()-c.GrewAt() < set.link.Settings().SwitchoverQuietMs
}

// Restart gives a partition that was not promoted a copier anew: the old one has missed events.
func (set *Set) Restart(id meta.PartitionID) {
	set.Drop(id)
	set.Show(id)
}

// Promote computes the promotion on the shard, and says which revision of the
// record it was made from. Clients are no longer held: what a cut was to take stays.
func (c *Copier) Promote(o host.Owned, req core.PromoteRequest) (core.Promotion, meta.Revision, error) {
	rec, rev := o.Record()
	switch {
	case rec == nil || o.Log() == nil:
		return core.Promotion{}, 0, errors.New("the partition can't be read here")
	case !o.Leading():
		return core.Promotion{}, 0, errors.New("this node does not lead the partition at the moment")
	}
	own := c.own(o)
	c.addFacts(&req, rec, own.LogEnd)
	c.carrier.Abandon(shard{c: c, o: o})
	req.Own = &own
	done, err := core.Promote(rec, req)
	return done, rev, err
}

// Rehearse is promote that changes nothing: neither the copying nor the hold.
func (c *Copier) Rehearse(o host.Owned, req core.PromoteRequest) (core.Promotion, error) {
	rec, _ := o.Record()
	own := c.own(o)
	c.addFacts(&req, rec, own.LogEnd)
	req.Own = &own
	return core.Promote(rec, req)
}

// addFacts adds what was last seen of the source, and how far back the loss can reach. end is the log's.
func (c *Copier) addFacts(req *core.PromoteRequest, rec *meta.PartitionRecord, end types.Offset) {
	if req.At != nil {
		end = min(end, *req.At)
	}
	if rec.Mirror != nil {
		if at := c.CompleteAt(end, rec.Mirror.SourceOffsets(req.Saved)); at >= 0 {
			req.MissingMs = max(req.Now-at, 1)
		}
	}
	if c.machine == nil {
		return
	}
	facts, own := c.machine.FactsAsLeader(rec.Mirror, req.Saved)
	if own {
		facts.SeenAt = max(facts.SeenAt, c.sightedAt())
	}
	req.Facts = &facts
}
