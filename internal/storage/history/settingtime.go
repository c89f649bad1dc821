package history

import (
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

// Log starts come with every fetch, but settings are polled, so a deletion can arrive before its cause.

func (s *Store) settingsDelay(mirror string) types.Millis {
	e, exists := s.o.Image().Mirror(mirror)
	if exists && s.delayCache[mirror] == 0 {
		s.delayCache[mirror] = s.o.SettingsDelay(e.Record)
	}
	return s.delayCache[mirror]
}

// recentDeletions returns a time before the deletions that a setting which arrives now may have
// caused. deleted counts their offsets by partition, if they have a notice of their own.
func (s *Store) recentDeletions(t *seenTopic, now types.Millis) (before types.Millis, deleted map[string]int64) {
	earliest := now - s.settingsDelay(t.Mirror) - pollsWithin
	before = types.Millis(s.recorded.Load())
	subject := Notice{Mirror: t.Mirror, Kind: RecordsDeleted, Topic: t.Name}
	switch last := s.notices[s.newest[subject.Subject()]]; {
	case last == nil || last.Last < earliest:
	case last.At < earliest: // it began with deletions that are too old to be the setting's
		before = min(before, earliest)
	default:
		before, deleted = last.Before, last.Sizes
	}
	for number := range t.Partitions {
		for _, at := range s.unassessedDeletions(meta.PartitionID{Topic: t.ID, Number: number}) {
			if at >= earliest {
				before = min(before, at)
			}
		}
	}
	return before, deleted
}

// unassessedDeletions returns the last time before each deletion that this log has not followed yet, or only just has.
func (s *Store) unassessedDeletions(id meta.PartitionID) (times []types.Millis) {
	s.replicasMu.Lock()
	r := s.replicas[id]
	s.replicasMu.Unlock()
	if r == nil {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, m := range r.ahead {
		times = append(times, m.before)
	}
	for _, d := range r.deletions {
		times = append(times, d.before)
	}
	return times
}
