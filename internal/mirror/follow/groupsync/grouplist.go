package groupsync

import (
	"context"
	"maps"
	"slices"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/eventlog"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/status"
)

// clampNote is the last time that an offset was taken back.
type clampNote struct {
	from, to types.Offset
	at       types.Millis
	reason   string
}

type groupPartition struct {
	group string
	tp    types.TopicPartition
}

// notes finds in the event log which offsets of the mirror were taken back; it outlives restarts.
func (g *Syncer) notes() map[groupPartition]clampNote {
	out := map[groupPartition]clampNote{}
	for _, e := range g.link.Journal.List() {
		if e.Group == "" || e.Mirror != g.link.Name {
			continue
		}
		n := clampNote{from: e.To, to: e.From, at: e.At, reason: groupCut}
		if e.Kind == eventlog.GroupClamped {
			n.reason = groupClamped
		}
		out[groupPartition{e.Group, types.TopicPartition{Topic: e.Topic, Partition: e.Partition}}] = n
	}
	return out
}

// List gives what is known of the groups.
func (g *Syncer) List(ctx context.Context) []status.GroupSync {
	notes := g.notes()
	g.mu.Lock()
	known := make(map[string]syncedGroup, len(g.groups))
	for name, s := range g.groups {
		known[name] = *s
	}
	g.mu.Unlock()
	for at := range notes {
		if _, ok := known[at.group]; !ok { // from before the last start
			known[at.group] = syncedGroup{}
		}
	}
	out := []status.GroupSync{}
	for _, name := range slices.Sorted(maps.Keys(known)) {
		s := known[name]
		if s.elsewhere {
			continue
		}
		here := map[types.TopicPartition]types.Offset{}
		committed, err := g.link.Groups.ListCommitted(ctx, name)
		for _, o := range committed {
			here[o.TopicPartition] = o.Offset
		}
		if err != nil && s.err == "" {
			s.err = err.Error()
		}
		out = append(out, describeGroup(name, s, here, notes, clock.Now(g.link.Ctx))...)
	}
	for i, e := range out {
		if e.Reason == groupDiffers && g.isPinned(e.Group, types.TopicPartition{Topic: e.Topic, Partition: e.Partition}) {
			out[i].Reason = groupRestored
		}
	}
	return out
}

func describeGroup(name string, s syncedGroup, here map[types.TopicPartition]types.Offset, notes map[groupPartition]clampNote, now time.Time) []status.GroupSync {
	tps := slices.Collect(maps.Keys(s.source))
	for at := range notes {
		if _, ok := s.source[at.tp]; at.group == name && !ok {
			tps = append(tps, at.tp)
		}
	}
	slices.SortFunc(tps, host.ComparePartitions)
	var out []status.GroupSync
	for _, tp := range tps {
		e := status.GroupSync{Group: name, Type: s.kind, Topic: tp.Topic, Partition: tp.Partition, Source: types.NoOffset, Standby: types.NoOffset, Clamped: types.NoOffset, AgeMs: -1}
		if o, ok := s.source[tp]; ok && !s.emptied {
			e.Source = o.Offset
		}
		if o, ok := here[tp]; ok {
			e.Standby = o
		}
		if !s.at.IsZero() {
			e.AgeMs = now.Sub(s.at).Milliseconds()
		}
		note, taken := notes[groupPartition{name, tp}]
		if taken {
			e.Clamped, e.ClampedAt = note.from, note.at
		}
		isAtClamp := taken && note.reason == groupClamped && e.Standby == note.to
		switch {
		case s.hasMembers:
			e.Reason = groupLocalMembers
		case s.err != "" && !isAtClamp: // the error is from before the failover
			e.Reason = s.err
		case s.emptied:
			e.Reason = groupDeleted
		case s.pending[tp]:
			e.Reason = groupPending
		case taken && e.Standby == note.to:
			e.Reason = note.reason
		case e.Source >= 0 && e.Source != e.Standby:
			e.Reason = groupDiffers
		}
		out = append(out, e)
	}
	return out
}
