package groupsync

import (
	"context"
	"errors"
	"maps"
	"slices"

	"tidemark/internal/broker/coordinator"
	"tidemark/internal/broker/mirror/host"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/verdict"
)

// WaitingNotes reports the groups coordinated here with an offset that was read before its records and
// is not stored yet. Like a lag within the RPO, that makes the copy incomplete and does not fail the check.
func (g *Syncer) WaitingNotes() []verdict.Note {
	image := g.link.Node.Image()
	var names []string
	g.mu.Lock()
	for name, s := range g.groups {
		for tp := range s.pending {
			_, rec := host.PartitionByName(image, tp)
			if rec != nil && !rec.IsOwn() && !s.emptied {
				names = append(names, name)
				break
			}
		}
	}
	g.mu.Unlock()
	if len(names) == 0 {
		return nil
	}
	slices.Sort(names)
	return []verdict.Note{{Area: verdict.Groups, Level: verdict.Pass, Kind: verdict.Lagging,
		Detail: "offsets wait for their records to be mirrored: " + verdict.Names(names)}}
}

// advanceWaiting offers the waiting offsets again while the source is not being read. Records may have
// arrived since the last round, and a restart keeps only what the coordinator has stored.
func (g *Syncer) advanceWaiting(ctx context.Context) {
	if len(g.waiting()) == 0 {
		return
	}
	unlock, err := g.lockWrites(ctx)
	if err != nil {
		return
	}
	defer unlock()
	g.beginRound()
	waiting := g.waiting()
	for _, name := range slices.Sorted(maps.Keys(waiting)) {
		res, failed := g.offer(ctx, name, waiting[name])
		err = errors.Join(err, failed)
		g.note(name, func(s *syncedGroup) {
			s.pending = maps.Clone(s.pending) // List reads the old map without the lock
			for _, o := range res.Applied {
				delete(s.pending, o.TopicPartition)
			}
		})
	}
	if err := errors.Join(err, g.settleDoubts(ctx)); err != nil {
		g.link.Logger.Debug("cannot store the offsets that wait for their records; retrying", "mirror", g.link.Name, "err", err)
	}
}

// waiting returns the pending offsets on mirrored partitions by group. It leaves them to a failover that has
// begun, and omits those from an earlier leader epoch, after which the log may have been truncated.
func (g *Syncer) waiting() map[string][]coordinator.OffsetAndMeta {
	if g.link.Record().Want == meta.WantStopped {
		return nil
	}
	image, waiting := g.link.Node.Image(), map[string][]coordinator.OffsetAndMeta{}
	g.mu.Lock()
	defer g.mu.Unlock()
	for name, s := range g.groups {
		for _, tp := range host.InOrder(s.pending, host.Itself) {
			_, rec := host.PartitionByName(image, tp)
			if rec == nil || !rec.IsMirror() || rec.LeaderEpoch != s.readIn[tp] || g.isPinned(name, tp) {
				continue
			}
			o := s.source[tp]
			waiting[name] = append(waiting[name],
				coordinator.OffsetAndMeta{TopicPartition: tp, Offset: o.Offset, LeaderEpoch: o.Epoch, Metadata: o.Metadata})
		}
	}
	return waiting
}
