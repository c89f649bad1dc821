package mirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/broker/coordinator"
	"tidemark/internal/clock"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/core/verdict"
)

// A consistent failover replaces the polled offsets of transactional groups with those of its
// point. They are in the mirror's record, so any node can finish the job after a crash.

const partGroupsRestore = "groups-restore"

// groupRestored is the reason of a GroupSync whose offset a consistent failover has set.
const groupRestored = "RESTORED"

// restoredGroup is a coordinator's confirmation. InUse: the group has members and was left alone.
type restoredGroup struct {
	Group string `json:"group"`
	InUse bool   `json:"inUse,omitempty"`
}

// presentCut returns the consistent point of a mirror's present generation, or nil.
func (m *Mirrors) presentCut(name string) *meta.ConsistentCut {
	e, ok := m.o.Node.Image().Mirror(name)
	if !ok || e.Record.Cut == nil || e.Record.Cut.StartID != e.Record.StartID {
		return nil
	}
	return e.Record.Cut
}

// restoreGroups has the coordinators write the point's offsets, unless that is done.
// No partition may be promoted before it succeeds.
func (m *Mirrors) restoreGroups(ctx context.Context, name string) error {
	cut := m.presentCut(name)
	if cut == nil || cut.Groups.Restored || len(cut.Groups.Offsets) == 0 {
		return nil
	}
	list, err := m.everywhere(ctx, partGroupsRestore, part{Mirror: name, CutID: cut.ID}, askPatience)
	missing := maps.Clone(cut.Groups.Offsets)
	var inUse []string
	for _, o := range list {
		if g := o.Restored; g != nil {
			if delete(missing, g.Group); g.InUse {
				inUse = append(inUse, g.Group)
			}
		}
	}
	if now := m.presentCut(name); now == nil || now.ID == cut.ID && now.Groups.Restored {
		return nil
	}
	if len(missing) > 0 {
		return errors.Join(fmt.Errorf("no coordinator has restored the offsets of %s yet", verdict.Names(slices.Collect(maps.Keys(missing)))), err)
	}
	return m.update(ctx, name, func(rec *meta.MirrorRecord) error {
		if rec.Cut == nil || rec.Cut.ID != cut.ID || rec.Cut.Groups.Restored {
			return nil
		}
		next := *rec.Cut
		if next.Groups.Restored = true; len(inUse) > 0 {
			next.Groups.Warnings = append(slices.Clone(next.Groups.Warnings),
				"Groups at risk: "+verdict.Names(inUse)+". They already have members here, so their offsets were not restored.")
			next.Groups.Offsets = maps.Clone(next.Groups.Offsets)
			for _, group := range inUse {
				delete(next.Groups.Offsets, group)
			}
		}
		rec.Cut = &next
		return nil
	})
}

// restoreHere writes the offsets of the groups that this node coordinates.
func (m *Mirrors) restoreHere(ctx context.Context, p part) ([]outcome, error) {
	if err := m.awaitCut(ctx, p.Mirror, p.CutID); err != nil {
		return nil, err
	}
	if r := m.run(p.Mirror); r != nil {
		unlock, err := r.groups.lockWrites(ctx)
		if err != nil {
			return nil, err
		}
		defer unlock()
	}
	cut := m.presentCut(p.Mirror)
	if cut == nil {
		return nil, nil
	}
	var done []outcome
	for _, group := range slices.Sorted(maps.Keys(cut.Groups.Offsets)) {
		if now := m.presentCut(p.Mirror); now == nil || now.ID != p.CutID || now.Groups.Restored {
			break // applications may be committing by now
		}
		var list []coordinator.OffsetAndMeta
		for topic, partitions := range cut.Groups.Offsets[group] {
			for n, o := range partitions {
				list = append(list, coordinator.OffsetAndMeta{TopicPartition: types.TopicPartition{Topic: topic, Partition: n}, Offset: o.Offset, LeaderEpoch: o.Epoch, Metadata: o.Metadata})
			}
		}
		switch err := m.o.Groups.RestoreOffsets(ctx, group, list); {
		case err == nil, errors.Is(err, errcode.NonEmptyGroup):
			done = append(done, outcome{Restored: &restoredGroup{Group: group, InUse: err != nil}})
		case !errors.Is(err, errcode.NotCoordinator):
			return done, fmt.Errorf("group %q: %w", group, err)
		}
	}
	return done, nil
}

// lockWrites orders the writes of polled offsets among themselves and with a restore.
func (g *groupSync) lockWrites(ctx context.Context) (unlock func(), err error) {
	if _, err := clock.Wait(ctx, clock.Forever, g.writing); err != nil {
		return nil, err
	}
	return func() { g.writing <- struct{}{} }, nil
}

// isPinned reports whether a consistent failover has fixed an offset, so that polling must not write it.
func (g *groupSync) isPinned(group string, tp types.TopicPartition) bool {
	cut := g.run.m.presentCut(g.run.name)
	if cut == nil {
		return false
	}
	_, listed := cut.Groups.Offsets[group][tp.Topic][tp.Partition]
	id, _ := partitionByName(g.run.m.o.Node.Image(), tp)
	return listed && inCut(&meta.MirrorRecord{Cut: cut}, id, cut.StartID)
}

// groupsMessage says what a consistent failover does, or did, to consumer offsets.
func groupsMessage(g meta.CutGroups) []string {
	if len(g.Offsets) == 0 {
		return g.Warnings
	}
	verb := "will be"
	if g.Restored {
		verb = "were"
	}
	return append([]string{fmt.Sprintf("The offsets of %s %s set to the consistent point: %s.",
		verdict.Count(len(g.Offsets), "transactional group"), verb, verdict.Names(slices.Collect(maps.Keys(g.Offsets))))}, g.Warnings...)
}
