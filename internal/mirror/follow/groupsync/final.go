package groupsync

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/protocol/source"
)

const (
	partGroupsFinal     = "groups-final"
	partGroupsCommitted = "groups-committed"
)

// CheckCoordinators fails if SyncFinal would find a group without a coordinator at the source.
func (g *Syncer) CheckCoordinators(ctx context.Context) error {
	client, err := g.link.Source()
	if err != nil {
		return err
	}
	listed, err := client.Groups(ctx)
	if err != nil {
		return err
	}
	unlisted := map[string]bool{}
	g.mu.Lock()
	for name := range g.groups {
		unlisted[name] = true
	}
	for name := range g.missing {
		unlisted[name] = true
	}
	g.mu.Unlock()
	for _, l := range listed {
		delete(unlisted, l.ID)
	}
	return source.FirstUnserved(client.GroupOffsets(ctx, slices.Sorted(maps.Keys(unlisted)), false))
}

// SyncFinal has every coordinator of this cluster copy the source's stable offsets once. If
// stable is not set, it ignores the offsets in open transactions instead of failing on them.
func (g *Syncer) SyncFinal(ctx context.Context, stable bool) error {
	part := partGroupsFinal
	if !stable {
		part = partGroupsCommitted
	}
	err := g.syncLast(ctx, stable) // also creates the offsets topic, and so the coordinators
	if err == nil {
		err = g.peers.AtCoordinators(ctx, part, peer.Request{Mirror: g.link.Name}, peer.QueryTimeout)
	}
	return err
}

func (h *handlers) finalSyncHere(ctx context.Context, p peer.Request) error {
	return h.syncHere(ctx, p, true)
}

func (h *handlers) committedSyncHere(ctx context.Context, p peer.Request) error {
	return h.syncHere(ctx, p, false)
}

func (h *handlers) syncHere(ctx context.Context, p peer.Request, stable bool) error {
	r := host.AwaitRun(ctx, h.syncerOf, p.Mirror)
	if r == nil {
		return fmt.Errorf("mirror %s is not running on this node yet", p.Mirror)
	}
	if _, err := h.env.Groups.ClampAt(ctx, nil, p.Offices); err != nil { // fails until this node has loaded its groups
		return err
	}
	client, err := r.link.Source()
	if err != nil {
		return err
	}
	if _, err := client.Metadata(ctx, []string{}); err != nil { // a broker that is not known lists no groups
		return err
	}
	return r.syncLast(ctx, stable)
}

// syncLast runs one round that does not leave offsets for a later one.
func (g *Syncer) syncLast(ctx context.Context, stable bool) error {
	g.finalSyncs.Add(1)
	defer g.finalSyncs.Add(-1)
	_, err := g.sync(ctx, stable)
	return err
}

// unstable fails if an open transaction holds one of a group's offsets on a mirrored partition.
func (r *groupRound) unstable(at source.GroupOffsets) error {
	for _, tp := range at.Unstable {
		if r.isMirrored(tp) {
			return fmt.Errorf("its offset on %s is part of a transaction that is still open at the source", tp)
		}
	}
	return nil
}
