package groupsync

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/broker/coordinator"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
)

// The broker that coordinates a group may hold no replica of a partition that the group
// reads, and the leader of a partition seldom coordinates its groups. So a coordinator
// asks leaders where their logs end, and leaders have every coordinator take offsets
// back when they cut.

const (
	partGroupsCut   = "groups-cut"
	partGroupsTaken = "groups-taken"
)

// toldEnds is what leaders said of their logs in one round of the sync, and what was
// written because of it.
type toldEnds struct {
	round   uint64 // counts the calls of beginRound
	asked   bool
	ends    map[types.TopicPartition]types.Offset
	doubted map[types.TopicPartition]types.Offset // the highest offset written, by the ends told
}

// offer has this broker's coordinator write a group's offsets. Those of partitions
// without an in-sync replica here wait until their leaders have said that they have the data.
// A final sync has no later round, so it asks leaders about local replicas too.
func (g *Syncer) offer(ctx context.Context, name string, list []coordinator.OffsetAndMeta) (coordinator.SyncResult, error) {
	groups := g.link.Groups
	res, err := groups.SyncOffsets(ctx, name, list, nil)
	if err != nil || res.HasMembers {
		return res, err
	}
	final := g.finalSyncs.Load() > 0
	canWait := func(o coordinator.OffsetAndMeta) bool { return !final && g.isHere(o.TopicPartition) }
	far := slices.DeleteFunc(slices.Clone(res.Pending), canWait)
	if len(far) == 0 {
		return res, nil
	}
	ends := g.endsTold(ctx, far)
	more, err := groups.SyncOffsets(ctx, name, far, ends)
	if err != nil || more.HasMembers {
		return more, err
	}
	g.mu.Lock()
	for _, o := range more.Applied {
		g.told.doubted[o.TopicPartition] = max(g.told.doubted[o.TopicPartition], o.Offset)
	}
	for _, o := range more.Pending { // the end may have been stored in its place
		if end, known := ends[o.TopicPartition]; known {
			g.told.doubted[o.TopicPartition] = max(g.told.doubted[o.TopicPartition], end)
		}
	}
	g.mu.Unlock()
	res.Applied = append(res.Applied, more.Applied...)
	res.Unchanged += more.Unchanged
	res.Pending = slices.DeleteFunc(res.Pending, func(o coordinator.OffsetAndMeta) bool { return !canWait(o) })
	res.Pending = append(res.Pending, more.Pending...)
	return res, nil
}

// isHere reports whether this node holds an in-sync replica of a partition. Another replica may lag for hours.
func (g *Syncer) isHere(tp types.TopicPartition) bool {
	image := g.link.Node.Image()
	t, ok := image.TopicByName(tp.Topic)
	if !ok {
		return false
	}
	rec, _ := image.Partition(t.ID, tp.Partition)
	_, held := g.link.Node.Partition(t.ID, tp.Partition)
	return held && rec != nil && rec.InISR(g.link.Node.NodeID())
}

// endsTold gives the ends of partitions that aren't held here, as their leaders say in this round.
func (g *Syncer) endsTold(ctx context.Context, list []coordinator.OffsetAndMeta) map[types.TopicPartition]types.Offset {
	g.mu.Lock()
	known := g.told.asked || !slices.ContainsFunc(list, func(o coordinator.OffsetAndMeta) bool { return g.told.ends[o.TopicPartition] < o.Offset })
	ends, round := g.told.ends, g.told.round // the map is replaced, never changed
	g.mu.Unlock()
	if known {
		return endsOf(list, ends)
	}
	ends = g.AskEnds(ctx)
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.told.round == round { // a later round needs newer ends
		g.told.asked, g.told.ends = true, ends
	}
	return endsOf(list, ends)
}

// endsOf selects the known ends of the listed partitions.
func endsOf(list []coordinator.OffsetAndMeta, all map[types.TopicPartition]types.Offset) map[types.TopicPartition]types.Offset {
	ends := make(map[types.TopicPartition]types.Offset, len(list))
	for _, o := range list {
		if end, ok := all[o.TopicPartition]; ok {
			ends[o.TopicPartition] = end
		}
	}
	return ends
}

// AskEnds asks every broker for the high watermarks of the mirror's partitions that it leads.
func (g *Syncer) AskEnds(ctx context.Context) map[types.TopicPartition]types.Offset {
	list, err := g.peers.Everywhere(ctx, peer.OpEnds, peer.Request{Mirror: g.link.Name}, peer.QueryTimeout)
	if err != nil {
		g.link.Logger.Debug("some leaders did not report their log end offsets", "mirror", g.link.Name, "err", err)
	}
	ends := map[types.TopicPartition]types.Offset{}
	for _, o := range list {
		if o.Plan != nil {
			ends[o.TopicPartition] = o.Plan.LogEnd
		}
	}
	return ends
}

// beginRound forgets what leaders said in the round before.
func (g *Syncer) beginRound() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.told.doubted == nil {
		g.told.doubted = map[types.TopicPartition]types.Offset{}
	}
	g.told.round++
	g.told.asked, g.told.ends = false, map[types.TopicPartition]types.Offset{}
}

// settleDoubts looks once more at the partitions of which offsets were written by what
// their leaders had said: a leader that cut in between has had offsets taken back
// before these were there. What can't be looked at now is looked at in the next round.
func (g *Syncer) settleDoubts(ctx context.Context) error {
	g.mu.Lock()
	doubted := maps.Clone(g.told.doubted)
	g.mu.Unlock()
	if len(doubted) == 0 {
		return nil
	}
	ends := g.AskEnds(ctx)
	var cuts []coordinator.Cut
	for _, tp := range host.InOrder(doubted, host.Itself) {
		_, rec := host.PartitionByName(g.link.Node.Image(), tp)
		if rec != nil && rec.IsOwn() {
			continue // its promotion lowers the offsets, and the reported end may be older than the groups' own commits
		}
		if end, ok := ends[tp]; ok && doubted[tp] > end {
			cuts = append(cuts, coordinator.Cut{TopicPartition: tp, Offset: end})
		}
	}
	if len(cuts) > 0 {
		lowered, err := g.link.Groups.ClampAll(ctx, cuts)
		tellLowered(g.link.Env, g.link.Name, lowered)
		if err != nil {
			return fmt.Errorf("cannot yet lower committed offsets to the truncated log end: %w", err)
		}
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	for tp, at := range doubted {
		if _, ok := ends[tp]; ok && g.told.doubted[tp] == at {
			delete(g.told.doubted, tp)
		}
	}
	return nil
}

// groupsTakenHere brings the groups coordinated here in line with logs that a failover took.
func (h *handlers) groupsTakenHere(ctx context.Context, p peer.Request) error {
	if err := h.groupsCutHere(ctx, p); err != nil {
		return fmt.Errorf("cannot yet lower committed offsets to the log ends of the failover: %w", err)
	}
	r := h.syncerOf(p.Mirror)
	if r == nil {
		return nil
	}
	return r.writeWaiting(ctx, p.Cuts)
}
