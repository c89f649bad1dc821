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
	"tidemark/internal/mirror/status"
)

// partGroupsUnwritten asks a coordinator which of the source's offsets its last sync did not write.
const partGroupsUnwritten = "groups-unwritten"

// CheckFinal follows SyncFinal. It fails if an offset within the drained logs is still pending, which
// another sync can fix. It returns the groups that keep other offsets because they have members here.
// An offset beyond the drained log is no failure: the promotion lowers it to the log end and reports that.
func (g *Syncer) CheckFinal(ctx context.Context, drained map[types.TopicPartition]types.Offset) (inUse []string, err error) {
	unwritten, err := g.unwrittenEverywhere(ctx)
	if err != nil {
		return nil, err
	}
	for _, o := range unwritten {
		switch end, isSwitched := drained[o.TopicPartition]; {
		case !isSwitched || o.Past == nil:
		case o.Reason == groupLocalMembers:
			inUse = append(inUse, o.Past.Group)
		case o.Past.Offset <= end:
			return nil, fmt.Errorf("group %q: cannot write offset %d of %s, because that partition's leader here has not confirmed that it has the records",
				o.Past.Group, o.Past.Offset, o.TopicPartition)
		}
	}
	slices.Sort(inUse)
	return slices.Compact(inUse), nil
}

// unwrittenEverywhere asks all coordinators.
func (g *Syncer) unwrittenEverywhere(ctx context.Context) (all []peer.Outcome, err error) {
	err = g.peers.WithCoordinators(func(offices []coordinator.Office) (err error) {
		var brokers []types.BrokerID
		for _, o := range offices {
			brokers = append(brokers, o.Broker)
		}
		slices.Sort(brokers)
		all, err = g.peers.Ask(ctx, slices.Compact(brokers), partGroupsUnwritten, peer.Request{Mirror: g.link.Name}, peer.QueryTimeout)
		return err
	})
	return all, err
}

func (h *handlers) unwrittenHere(ctx context.Context, p peer.Request) ([]peer.Outcome, error) {
	g := h.syncerOf(p.Mirror)
	if g == nil {
		return nil, fmt.Errorf("mirror %s is not running on this node yet", p.Mirror)
	}
	return g.unwritten(ctx)
}

// unwritten lists the source's offsets that the groups coordinated here do not have.
func (g *Syncer) unwritten(ctx context.Context) (list []peer.Outcome, err error) {
	groups := map[string]syncedGroup{}
	g.mu.Lock()
	for name, s := range g.groups {
		if !s.elsewhere && (s.hasMembers || len(s.pending) > 0) {
			groups[name] = *s
		}
	}
	g.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(groups)) {
		committed, err := g.link.Groups.ListCommitted(ctx, name)
		if err != nil {
			return nil, fmt.Errorf("group %q: %w", name, err)
		}
		missing := maps.Clone(groups[name].source)
		for _, o := range committed {
			if missing[o.TopicPartition].Offset == o.Offset {
				delete(missing, o.TopicPartition)
			}
		}
		for _, tp := range host.InOrder(missing, host.Itself) {
			o := peer.Outcome{TopicPartition: tp, Reason: groupPending, Past: &status.GroupPast{Group: name, Offset: missing[tp].Offset}}
			if groups[name].hasMembers {
				o.Reason = groupLocalMembers
			}
			if !g.isPinned(name, tp) {
				list = append(list, o)
			}
		}
	}
	return list, nil
}
