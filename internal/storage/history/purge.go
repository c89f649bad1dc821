package history

import (
	"fmt"
	"math"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

// applyPurges erases the history that the mirrors' records say must go.
func (s *Store) applyPurges(image *meta.Image, now types.Millis) {
	wanted := map[string]bool{}
	for e := range image.Mirrors() {
		for topic, purge := range e.Record.Purges {
			key, value := purgeKeys+e.ID+sep+topic, fmt.Sprint(purge.At)
			if wanted[key] = s.isOn(e.ID); wanted[key] && s.journal.state[key] != value {
				s.purge(e.ID, topic, purge, now)
				s.journal.set(key, value)
				s.mustSync = true
			}
		}
	}
	for key := range withPrefix(s.journal.state, purgeKeys) {
		if !wanted[purgeKeys+key] {
			s.journal.set(purgeKeys+key, "")
		}
	}
}

func (s *Store) purge(mirror, topic string, purge meta.Purge, now types.Millis) {
	for _, r := range s.allReplicas() {
		switch {
		case r.info.Mirror != mirror || r.info.Topic != topic:
			continue
		case r.info.Gone > 0:
			s.forget(r)
			continue
		}
		r.info.Purged = meta.PurgePoint{Start: r.recorded.Start}
		if int(r.id.Number) < len(purge.Points) {
			point := purge.Points[r.id.Number]
			r.info.Purged = meta.PurgePoint{Start: max(r.recorded.Start, point.Start), Cleaned: point.Cleaned}
		}
		if !s.o.Image().Known(r.id.Topic) {
			r.info.Purged.Start = math.MaxInt64 // its log is about to be deleted
		}
		r.mu.Lock()
		r.erased = r.info.Purged.Start
		r.mu.Unlock()
		s.erase(r, now)
	}
	for key, n := range s.notices {
		if n.Mirror == mirror && n.Topic == topic {
			s.dropNotice(key)
		}
	}
	_ = s.eraseDeletedLogs(topic) // FinishPurge repeats it, and reports what is left
}

// erase removes a replica's history up to now. It is repeated while the log still has purged records.
func (s *Store) erase(r *Replica, now types.Millis) {
	for _, removal := range s.removals.of(r.id) {
		s.removals.remove(removal)
	}
	m, point := r.recorded, r.info.Purged
	r.info.Purging = m.Start < point.Start || max(m.Start, m.Cleaned) < point.Cleaned
	r.info.Since, r.info.Limit, r.info.Truncations = now, LimitPurge, nil
	s.saveInfo(r)
}
