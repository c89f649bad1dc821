package groupsync

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"tidemark/internal/broker/coordinator"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/follow/copier"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
)

// A cut takes committed offsets back. Until every coordinator has done
// so, the partition answers nobody (Owned.CutOwed): who was given an offset by one of
// them can't use it before.

// lowerAgainMax bounds the wait between two tries to have offsets follow cuts, since
// partitions answer nobody meanwhile: where a coordinator was away, they do again at
// most this after it has loaded its groups, and what asking it takes.
const lowerAgainMax = time.Second

// cutsPerAsk bounds the cuts that coordinators are asked about at a time. Each request visits all their offsets.
const cutsPerAsk = 25_000

// owedCuts are the cuts of logs led here that committed offsets are yet to follow. One
// worker takes all that are due at a time: after a start these are all partitions.
type owedCuts struct {
	mu sync.Mutex
	// guards the following
	due  map[*copier.Copier]copier.OwedCut
	busy bool
}

// Owe has committed offsets follow a cut; then the copier lets clients read.
func (g *Syncer) Owe(c *copier.Copier, cut copier.OwedCut) {
	g.owed.mu.Lock()
	if g.owed.due == nil {
		g.owed.due = map[*copier.Copier]copier.OwedCut{}
	}
	g.owed.due[c] = cut
	begin := !g.owed.busy
	g.owed.busy = true
	g.owed.mu.Unlock()
	if begin {
		g.link.Spawn(g.followCuts)
	}
}

// take gives cuts that are due, of copiers still at work, in order; none: the worker ends.
func (o *owedCuts) take() map[*copier.Copier]copier.OwedCut {
	o.mu.Lock()
	defer o.mu.Unlock()
	all := make([]*copier.Copier, 0, len(o.due))
	for c := range o.due {
		if !c.Halted() { // else its successor, or a promotion, does it
			all = append(all, c)
		}
	}
	slices.SortFunc(all, func(a, b *copier.Copier) int { return host.ComparePartitions(a.Name(), b.Name()) })
	taken := map[*copier.Copier]copier.OwedCut{}
	for _, c := range all[:min(len(all), cutsPerAsk)] {
		taken[c] = o.due[c]
		delete(o.due, c)
	}
	if len(taken) == 0 {
		clear(o.due)
		o.busy = false
	}
	return taken
}

// putBack makes cuts due again but for those that a later one has replaced.
func (o *owedCuts) putBack(taken map[*copier.Copier]copier.OwedCut) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for c, cut := range taken {
		if _, later := o.due[c]; !later {
			o.due[c] = cut
		}
	}
}

// followCuts has committed offsets follow what is due, again and again until they
// have, or the run ends: its successor finds what is owed at the partitions.
func (g *Syncer) followCuts() {
	ctx := g.link.Ctx
	fails := 0
	for {
		taken := g.owed.take()
		if len(taken) == 0 {
			return
		}
		list := host.InOrder(taken, func(c *copier.Copier) types.TopicPartition { return c.Name() })
		cuts := make([]coordinator.Cut, len(list))
		for i, c := range list {
			cuts[i] = coordinator.Cut{TopicPartition: c.Name(), Offset: taken[c].End}
		}
		err := g.lowerEverywhere(ctx, cuts)
		if err == nil {
			fails = 0
			for _, c := range list {
				c.CutFollowed(taken[c].Made)
			}
			continue
		}
		fails++
		g.owed.putBack(taken)
		g.link.NoteFault(host.SyncGroups, fmt.Errorf("cannot yet lower committed offsets after truncating %s and %d other partitions: %w", list[0].Name(), len(list)-1, err))
		if !host.Sleep(ctx, min(g.link.Backoff(fails), lowerAgainMax)) {
			return
		}
	}
}

// lowerEverywhere has every coordinator of this cluster set committed offsets above
// the cuts to them. It has happened only if each partition of the groups' topic has a
// coordinator, which has loaded its groups, and did so.
func (g *Syncer) lowerEverywhere(ctx context.Context, cuts []coordinator.Cut) error {
	return g.peers.AtCoordinators(ctx, partGroupsCut, peer.Request{Mirror: g.link.Name, Cuts: cuts}, peer.QueryTimeout)
}

// LowerToPoint has every coordinator lower its offsets to the consistent point with the given id. Once it
// succeeds, they all know the point, and copy no offset beyond it.
func (g *Syncer) LowerToPoint(ctx context.Context, id string, cuts []coordinator.Cut) error {
	for chunk := range slices.Chunk(cuts, cutsPerAsk) {
		request := peer.Request{Mirror: g.link.Name, CutID: id, Cuts: chunk}
		if err := g.peers.AtCoordinators(ctx, partGroupsCut, request, peer.QueryTimeout); err != nil {
			return err
		}
	}
	return nil
}

// groupsCutHere lowers what is committed above cuts in the groups coordinated here.
func (h *handlers) groupsCutHere(ctx context.Context, p peer.Request) error {
	if p.CutID != "" {
		if err := h.env.AwaitCut(ctx, p.Mirror, p.CutID); err != nil {
			return err
		}
		// A late request must not undo what applications have committed since the promotion.
		image := h.env.Node.Image()
		p.Cuts = slices.DeleteFunc(slices.Clone(p.Cuts), func(c coordinator.Cut) bool {
			_, pending := coordinator.PendingCut(image, c.TopicPartition)
			return !pending
		})
	}
	lowered, err := h.env.Groups.ClampAt(ctx, p.Cuts, p.Offices)
	tellLowered(h.env, p.Mirror, lowered)
	if g := h.syncerOf(p.Mirror); g != nil {
		g.awaitAgain(lowered)
	}
	return err
}

// takenTries bounds how often a failover asks coordinators that move at the moment:
// two seconds in all. Partitions are served meanwhile.
const takenTries = 10

// AtFailover brings committed offsets in line with the promoted logs, wherever the
// groups are coordinated: none is beyond them, and what waited for data is written as
// far as the data goes.
func (g *Syncer) AtFailover(ctx context.Context, cuts []coordinator.Cut) error {
	for n := 1; ; n++ {
		err := g.peers.AtCoordinators(ctx, partGroupsTaken, peer.Request{Mirror: g.link.Name, Cuts: cuts}, peer.OperationTimeout)
		if err == nil || n == takenTries || !host.Sleep(ctx, 200*time.Millisecond) {
			return err
		}
	}
}
