package history

import (
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

// expiryEvery is the longest time between two searches for expired history.
const expiryEvery types.Millis = 60_000

// expire removes the history that is older than its window.
func (s *Store) expire(image *meta.Image, now types.Millis) {
	longest := types.Millis(0)
	for _, w := range *s.windows.Load() {
		longest = max(longest, w.Longest())
	}
	s.nextExpiry = now + expiryEvery
	if longest > 0 {
		s.nextExpiry = now + min(expiryEvery, longest/10)
	}
	s.expireReplicas(image, now)
	for _, removal := range s.removals.all() {
		r := s.replica(removal.partition)
		// The mark that needs a removal is replaced at the next Record.
		if window := s.window(r.info.Mirror, r.info.Topic); removal.dated+2*s.Interval() < s.cutoff(now, window) {
			s.giveUp(removal, "")
		}
	}
	s.expireSource()
	s.expireNotices(now)
	s.expireRestores(now)
	cutoff := s.cutoff(now, longest)
	s.expireGaps(cutoff)
	s.expireSkips(cutoff)
	for len(s.journal.files) > 1 && s.journal.files[1].start < cutoff {
		s.dropJournalFile()
	}
	if s.removals.deleteLeftovers(); longest == 0 {
		if err := s.journal.clear(); err != nil {
			s.o.Logger.Error("cannot delete a file of the history", "err", err)
		}
	}
}

// expireReplicas looks only at replicas that have left this node or have been failed over.
func (s *Store) expireReplicas(image *meta.Image, now types.Millis) {
	for _, r := range s.allReplicas() {
		r.mu.Lock()
		open := r.open
		r.mu.Unlock()
		if open.Log != nil {
			if !open.Record.IsMirror() && !s.wants(open, now) {
				s.forget(r)
			}
			continue
		}
		rec, _ := image.Partition(r.id.Topic, r.id.Number)
		if rec == nil || rec.Mirror == nil || !slices.Contains(rec.Replicas, s.o.Config.NodeID) {
			s.recordGone(r, now) // it left while the node was down
		}
		if window := s.window(r.info.Mirror, r.info.Topic); window == 0 || r.info.Gone > 0 && r.info.Gone < s.cutoff(now, window) {
			s.forget(r)
		}
	}
}

// giveUp deletes a removal, and with it the times before it.
func (s *Store) giveUp(removal *removal, limit string) {
	s.shorten(s.replica(removal.partition), removal.dated, limit)
	s.removals.remove(removal)
}

// shorten gives up the times of a replica that need a removal.
func (s *Store) shorten(r *Replica, removed types.Millis, limit string) {
	if since := removed + 2*s.Interval(); r.info.Since > 0 && since > r.info.Since {
		r.info.Since, r.info.Limit = since, limit
		r.info.Truncations = slices.DeleteFunc(r.info.Truncations, func(t truncation) bool { return t.At < since })
		s.saveInfo(r)
	}
}

func (s *Store) dropJournalFile() {
	if err := s.journal.dropOldest(); err != nil {
		s.o.Logger.Error("cannot delete a file of the history", "err", err)
	}
}

// recordLosses shortens the history of the replicas whose removed segments could not be kept.
func (s *Store) recordLosses(now types.Millis) {
	for id, at := range s.removals.takeLosses() {
		s.shorten(s.replica(id), min(at, now), LimitError)
	}
}
