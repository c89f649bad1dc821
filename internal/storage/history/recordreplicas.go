package history

import (
	"cmp"
	"slices"

	"tidemark/internal/core/epoch"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

func (s *Store) touchAll() {
	for _, r := range s.allReplicas() {
		r.mu.Lock()
		r.unlockChanged()
	}
}

func (s *Store) recordReplicas(now types.Millis) {
	s.replicasMu.Lock()
	dirty := s.dirty
	s.dirty = nil
	s.replicasMu.Unlock()
	for _, r := range dirty {
		r.mu.Lock()
		o := r.observed
		r.events, r.isDirty = events{}, false
		r.mu.Unlock()
		if o.truncated {
			s.recordTruncation(r, o.truncatedAt, now)
		}
		switch {
		case !o.attached: // its log is still being opened, or expire finds it gone
		case o.open.Log == nil:
			s.recordGone(r, now)
		case !s.wants(o.open, now):
			s.forget(r)
		default:
			if s.recordLog(r, o, now); r.info.Purging {
				s.erase(r, now)
			}
			s.recordSourceRange(r, o)
			s.recordInSync(r, o.open.Record)
			s.assessDeletions(r.id, o.open, o.deletions, now)
		}
	}
}

func (s *Store) recordInSync(r *Replica, rec *meta.PartitionRecord) {
	outOfSync := len(rec.ISR) > 0 && !rec.InISR(s.o.Config.NodeID)
	if outOfSync != r.info.OutOfSync {
		r.info.OutOfSync = outOfSync
		s.saveInfo(r)
	}
}

func (s *Store) recordTruncation(r *Replica, at types.Offset, now types.Millis) {
	if r.info.Since > 0 {
		r.info.Truncations, s.mustSync = append(r.info.Truncations, truncation{now, at}), true
		s.saveInfo(r)
	}
}

func (s *Store) recordLog(r *Replica, o observed, now types.Millis) {
	continues := r.info.Since > 0 && r.info.Gone == 0 && !o.shrank
	if mirror := o.open.Record.Mirror.Name; !continues || r.info.Mirror != mirror {
		r.info.Mirror, r.info.Topic, r.info.Gone, r.recordedEpochs = mirror, o.open.TopicPartition().Topic, 0, nil
		r.info.Since = cmp.Or(r.info.Since, now)
	}
	// A crash can hide a truncation, or take the log's end. Only the epochs tell which.
	if continues && o.epochs != r.recordedEpochs {
		if at, diverged := divergence(r.info.Epochs, r.recorded, o.epochs, o.seen.Start); diverged {
			s.recordTruncation(r, at, now)
			continues = false
		}
	}
	if continues && o.end < r.recorded.High {
		return
	}
	if continues {
		o.seen.High = max(o.seen.High, r.recorded.High) // a restart lowers the high watermark
	}
	if o.epochs != r.recordedEpochs {
		r.info.Epochs, r.recordedEpochs = o.epochs.Entries(), o.epochs
		s.saveInfo(r)
	}
	r.recorded = o.seen
	s.journal.set(markKeys+partitionKey(r.id), o.seen.encode())
}

// divergence returns the first committed offset of an earlier state that now has another leader epoch.
func divergence(earlier []epoch.Entry, m mark, present *epoch.History, start types.Offset) (types.Offset, bool) {
	old, err := epoch.FromEntries(earlier)
	if err != nil {
		return 0, false
	}
	from := max(m.Start, start)
	borders := []types.Offset{from}
	for _, e := range slices.Concat(earlier, present.Entries()) {
		borders = append(borders, max(e.Start, from))
	}
	slices.Sort(borders)
	for _, o := range borders {
		was, known := old.EpochForOffset(o)
		is, has := present.EpochForOffset(o)
		if o < m.High && known && has && was != is {
			return o, true
		}
	}
	return 0, false
}

func (s *Store) recordGone(r *Replica, now types.Millis) {
	switch {
	case r.info.Since == 0 || r.info.Purging:
		s.forget(r)
	case r.info.Gone == 0:
		r.info.Gone = now
		s.saveInfo(r)
		s.dropMark(r)
	}
}

func (s *Store) dropMark(r *Replica) {
	s.journal.set(markKeys+partitionKey(r.id), "")
	s.journal.set(sourceRangeKeys+partitionKey(r.id), "")
}

func (s *Store) saveInfo(r *Replica) { s.journal.setJSON(replicaKeys+partitionKey(r.id), r.info) }

// forget removes a replica's history.
func (s *Store) forget(r *Replica) {
	for _, removal := range s.removals.of(r.id) {
		s.removals.remove(removal)
	}
	if r.info.Since > 0 {
		r.info, r.recordedEpochs = replicaInfo{}, nil
		s.journal.set(replicaKeys+partitionKey(r.id), "")
		s.dropMark(r)
	}
	s.replicasMu.Lock()
	defer s.replicasMu.Unlock()
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.open.Log == nil && s.replicas[r.id] == r {
		delete(s.replicas, r.id)
	}
}
