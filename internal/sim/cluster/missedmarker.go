package cluster

import (
	"tidemark/internal/batch"
	"tidemark/internal/core/types"
)

// This file recognizes one documented limit (docs/limits.md): a replica that is away
// for longer than delete.retention.ms can miss a transaction marker.

// missedMarker is a marker that had expired at the leader before a replica fetched it.
type missedMarker struct {
	replica types.BrokerID
	marker  *writtenBatch
}

// noteMissedMarkers examines the offsets that a follower has just fetched, starting at from.
// A marker counts only if it was committed more than delete.retention.ms ago, and
// neither the follower nor its leader has it.
func (j *Judge) noteMissedMarkers(m *Machine, h *Held, l *ledger, from types.Offset) {
	retention := j.c.Options.DeleteRetention
	if !l.compacted || retention <= 0 || !h.following || l.record == nil {
		return
	}
	leader := j.c.Machine(l.record.Leader)
	if leader == nil || leader == m {
		return
	}
	source := leader.Held(h.ID)
	if source == nil {
		return
	}
	for o := from; o < h.End; o++ {
		w := l.committed[o]
		if w == nil || j.c.Kernel.Now-w.promised <= retention || !h.hasGapAt(o) || !source.hasGapAt(o) {
			continue
		}
		if hd, err := batch.ParseHeader(w.Raw); err == nil && hd.IsControl() {
			if l.missed == nil {
				l.missed = map[missedMarker]bool{}
			}
			l.missed[missedMarker{m.ID, w}] = true
		}
	}
}

// hasGapAt reports whether the log spans an offset and no batch starts there.
func (s *shadowLog) hasGapAt(o types.Offset) bool {
	i := s.Index(o)
	return s.Start <= o && o < s.End && (i == len(s.Batches) || s.Batches[i].Base != o)
}

// missedMarkerOf reports whether a replica missed the marker that ends a transactional batch.
func (l *ledger) missedMarkerOf(replica types.BrokerID, data *batch.Header) bool {
	for w := l.committedFrom(data.BaseOffset); w != nil; w = l.committedFrom(w.Next) {
		if hd, err := batch.ParseHeader(w.Raw); err == nil && hd.IsControl() && hd.ProducerID == data.ProducerID {
			return l.missed[missedMarker{replica, w}]
		}
	}
	return false
}
