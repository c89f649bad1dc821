package groupsync

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/base/clock"
	"tidemark/internal/broker/coordinator"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
)

// A consistent failover replaces the polled offsets of transactional groups with those of its
// point. They are in the mirror's record, so any node can finish the job after a crash.

const partGroupsRestore = "groups-restore"

// groupRestored is the reason of a GroupSync whose offset a consistent failover has set.
const groupRestored = "RESTORED"

// restoresAtOnce is how many groups a node restores concurrently, so that they share replication round trips.
const restoresAtOnce = 64

// errRestoreEnded skips a group, because applications may be committing by now.
var errRestoreEnded = errors.New("the restore has ended")

// RestoreGroups has the coordinators write the point's offsets, unless that is done.
// No partition may be promoted before it succeeds.
func (g *Syncer) RestoreGroups(ctx context.Context) error {
	cut := g.link.PresentCut(g.link.Name)
	if cut == nil || cut.Groups.Restored || len(cut.Groups.Offsets) == 0 {
		return nil
	}
	list, err := g.peers.Everywhere(ctx, partGroupsRestore, peer.Request{Mirror: g.link.Name, CutID: cut.ID}, peer.OperationTimeout)
	missing := maps.Clone(cut.Groups.Offsets)
	for _, o := range list {
		if o.Restored != nil && !o.Restored.InUse { // release 0.10.0 leaves a group with members alone
			delete(missing, o.Restored.Group)
		}
	}
	if now := g.link.PresentCut(g.link.Name); now == nil || now.ID == cut.ID && now.Groups.Restored {
		return nil
	}
	if len(missing) > 0 {
		return errors.Join(fmt.Errorf("no coordinator has restored the offsets of %s yet", phrase.Names(slices.Collect(maps.Keys(missing)))), err)
	}
	return g.link.Update(ctx, g.link.Name, func(rec *meta.MirrorRecord) error {
		if rec.Cut == nil || rec.Cut.ID != cut.ID || rec.Cut.Groups.Restored {
			return nil
		}
		next := *rec.Cut
		next.Groups.Restored = true
		rec.Cut = &next
		return nil
	})
}

// restoreHere writes the offsets of the groups that this node coordinates.
func (h *handlers) restoreHere(ctx context.Context, p peer.Request) ([]peer.Outcome, error) {
	if err := h.env.AwaitCut(ctx, p.Mirror, p.CutID); err != nil {
		return nil, err
	}
	if r := h.syncerOf(p.Mirror); r != nil {
		unlock, err := r.lockWrites(ctx)
		if err != nil {
			return nil, err
		}
		defer unlock()
	}
	cut := h.env.PresentCut(p.Mirror)
	if cut == nil {
		return nil, nil
	}
	groups := slices.Sorted(maps.Keys(cut.Groups.Offsets))
	errs := make([]error, len(groups))
	err := clock.Each(ctx, len(groups), restoresAtOnce, func(i int) {
		if now := h.env.PresentCut(p.Mirror); now == nil || now.ID != p.CutID || now.Groups.Restored {
			errs[i] = errRestoreEnded
			return
		}
		errs[i] = h.env.Groups.RestoreOffsets(ctx, groups[i], offsetsToRestore(cut.Groups.Offsets[groups[i]]))
	})
	if err != nil {
		return nil, err
	}
	var done []peer.Outcome
	for i, err := range errs {
		switch {
		case err == nil:
			done = append(done, peer.Outcome{Restored: &peer.RestoredGroup{Group: groups[i]}})
		case !errors.Is(err, errcode.NotCoordinator) && !errors.Is(err, errRestoreEnded):
			return done, fmt.Errorf("group %q: %w", groups[i], err)
		}
	}
	return done, nil
}

func offsetsToRestore(byTopic map[string]map[int32]meta.CutOffset) (list []coordinator.OffsetAndMeta) {
	for topic, partitions := range byTopic {
		for n, o := range partitions {
			list = append(list, coordinator.OffsetAndMeta{TopicPartition: types.TopicPartition{Topic: topic, Partition: n}, Offset: o.Offset, LeaderEpoch: o.Epoch, Metadata: o.Metadata})
		}
	}
	return list
}

// lockWrites orders the writes of polled offsets among themselves and with a restore.
func (g *Syncer) lockWrites(ctx context.Context) (unlock func(), err error) {
	if _, err := clock.Wait(ctx, clock.Forever, g.writing); err != nil {
		return nil, err
	}
	return func() { g.writing <- struct{}{} }, nil
}

// isPinned reports whether a consistent failover has fixed an offset, so that polling must not write it.
func (g *Syncer) isPinned(group string, tp types.TopicPartition) bool {
	cut := g.link.PresentCut(g.link.Name)
	if cut == nil {
		return false
	}
	_, listed := cut.Groups.Offsets[group][tp.Topic][tp.Partition]
	id, _ := host.PartitionByName(g.link.Node.Image(), tp)
	return listed && host.InCut(&meta.MirrorRecord{Cut: cut}, id, cut.StartID)
}
