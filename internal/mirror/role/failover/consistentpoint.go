package failover

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/follow/copier"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/status"
)

// Each node has its own transaction history. One may have a hole, for example because its
// node was down, so a point that loses anything is compared with those of the other nodes.

const partPoint = "consistent-point"

// findCut returns the best consistent point that any node can prove, or a noPoint error.
func (svc *Service) findCut(ctx context.Context, name string, topics []string) (*consistent, error) {
	c, err := svc.findBestCut(ctx, name, topics)
	if err != nil {
		return nil, noPoint{err}
	}
	c.addSplit(svc.splitTopics(name, topics), svc.env.StartOf(name), topics)
	return c, nil
}

func (svc *Service) findBestCut(ctx context.Context, name string, topics []string) (*consistent, error) {
	if err := requireConsistent(svc.env.Node.Image(), name, topics); err != nil {
		return nil, fmt.Errorf("mirror %s: %w", name, err)
	}
	best, err := svc.findCutHere(ctx, name, topics)
	if r := svc.promoterOf(name); err == nil && best.groups.Covered && best.truncated() == 0 || r == nil || !r.history.Enabled() {
		return best, err
	}
	// A node that fails has no better point.
	list, _ := svc.peers.Ask(ctx, svc.otherBrokers(), partPoint, peer.Request{Mirror: name, Topics: topics}, peer.QueryTimeout)
	for _, o := range list {
		if o.Point == nil || len(o.Point.Ends) != len(o.Point.Facts) {
			continue
		}
		c := &consistent{id: core.CutsID(o.Point.Facts, o.Point.Ends), facts: o.Point.Facts, cuts: o.Point.Ends, groups: o.Point.Groups}
		c.rollbacks, c.completions = o.Point.Rollbacks, o.Point.Completions
		if err != nil || c.betterThan(best) {
			best, err = c, nil
		}
	}
	return best, err
}

// betterThan prefers a point that covers offsets, and then the one that keeps more.
func (c *consistent) betterThan(other *consistent) bool {
	if c.groups.Covered != other.groups.Covered {
		return c.groups.Covered
	}
	if c.truncated() != other.truncated() {
		return c.truncated() < other.truncated()
	}
	return len(c.completions) > len(other.completions)
}

func (c *consistent) truncated() (offsets types.Offset) {
	for i, end := range c.cuts {
		offsets += c.facts[i].End - end
	}
	return offsets
}

func (svc *Service) pointHere(ctx context.Context, p peer.Request) ([]peer.Outcome, error) {
	c, err := svc.findCutHere(ctx, p.Mirror, p.Topics)
	if err != nil {
		return nil, err
	}
	for i := range c.facts {
		c.facts[i].Ends, c.facts[i].Open, c.facts[i].Older, c.facts[i].LastMarkers = nil, nil, nil, nil
	}
	point := &peer.Point{Facts: c.facts, Ends: c.cuts, Groups: c.groups, Rollbacks: c.rollbacks, Completions: c.completions}
	return []peer.Outcome{{Point: point}}, nil
}

// txnsHere gives the facts of the mirror's partitions that are led here: of the
// markers as far back as p.Since, or without any where p.Since is negative.
func (svc *Service) txnsHere(ctx context.Context, p peer.Request) ([]peer.Outcome, error) {
	var copiers *copier.Set
	r := host.AwaitRun(ctx, svc.promoterOf, p.Mirror)
	if r != nil {
		copiers = r.copiers
	}
	list := svc.env.LedHere(svc.env.Node.Image(), p.IsOf)
	if p.Earliest && copiers != nil {
		isKept := r.history.KeptCopies()
		list = copiers.Earliest(list, func(l host.LedPartition) bool { return isKept(l.Name) })
	}
	out := make([]peer.Outcome, len(list))
	return out, peer.InParallel(ctx, svc.env.Logger, list, out, func(i int, l host.LedPartition) {
		f, err := copiers.TxnFacts(ctx, l, p.StartID, p.Since, p.Depth)
		if err != nil {
			if out[i] = peer.RefusedOutcome(l.Name, err); !isLeading(ctx, l) {
				out[i].Reason = status.NoLeader
			}
			return
		}
		out[i] = peer.Outcome{TopicPartition: l.Name, Txns: &peer.TxnLook{TxnFacts: *f, Node: svc.env.Node.NodeID(), Now: svc.env.Node.Now()}}
	})
}

// isLeading is false while a broker is still taking a partition over, or has just lost it.
func isLeading(ctx context.Context, l host.LedPartition) (leading bool) {
	err := l.Partition.Do(ctx, func(o host.Owned) error {
		leading = o.Log() != nil && o.Leading()
		return nil
	})
	return err == nil && leading
}

// groupsMessage says what a consistent failover does, or did, to consumer offsets.
func groupsMessage(g meta.CutGroups) []note.Note {
	warnings := note.Loss.Of("").For(g.Warnings...)
	if len(g.Offsets) == 0 {
		return warnings
	}
	verb := "will be"
	if g.Restored {
		verb = "were"
	}
	return append(note.Outcome.Of("offsets").For(fmt.Sprintf("The offsets of %s %s set to the consistent point: %s.",
		phrase.Count(len(g.Offsets), "transactional group"), verb, phrase.Names(slices.Collect(maps.Keys(g.Offsets))))),
		warnings...)
}
