package history

import (
	"encoding/json"

	"tidemark/internal/core/standby/setback"
	"tidemark/internal/core/types"
)

// progressTimes is the part of a mirror's progress that changes with every survey.
type progressTimes struct {
	Generation string `json:"generation"`
	setback.Progress
	// surveyed is when the survey began.
	surveyed types.Millis
}

// SeeProgress takes how far one generation of a mirror has copied its partitions, from a survey that began at a time.
func (s *Store) SeeProgress(mirror, generation string, p setback.Progress, surveyed types.Millis) {
	if s.IsOn(mirror) {
		s.inbox.mu.Lock()
		defer s.inbox.mu.Unlock()
		s.inbox.progress[mirror] = progressTimes{generation, p, surveyed}
	}
}

// recordProgress keeps the partitions that are behind under a key of their own, so that an outage writes them once.
func (s *Store) recordProgress(mirror string, p progressTimes) {
	s.journal.setJSON(behindKeys+mirror, p.Behind)
	p.Behind = nil
	if changed := s.offsetsChanged[mirror]; changed > p.surveyed {
		p.ReadAt = max(p.ReadAt, changed)
	}
	s.journal.setJSON(progressKeys+mirror, p)
}

// noteChangedOffsets keeps the recorded progress from vouching for offsets that were read after its survey.
func (s *Store) noteChangedOffsets(mirror string, at types.Millis) {
	if at <= s.offsetsChanged[mirror] {
		return
	}
	s.offsetsChanged[mirror] = at
	var p progressTimes
	if json.Unmarshal([]byte(s.journal.state[progressKeys+mirror]), &p) == nil {
		p.ReadAt = max(p.ReadAt, at)
		s.journal.setJSON(progressKeys+mirror, p)
	}
}

func (s *Store) expireProgress() {
	for mirror := range withPrefix(s.journal.state, progressKeys) {
		if !s.isOn(mirror) {
			s.journal.set(progressKeys+mirror, "")
			s.journal.set(behindKeys+mirror, "")
		}
	}
}

// LastProgress returns the last progress that was recorded of a mirror's generation, or an empty one.
func (s *Store) LastProgress(mirror, generation string) setback.Progress {
	if !s.IsOn(mirror) {
		return setback.Progress{}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	var p progressTimes
	errTimes := json.Unmarshal([]byte(s.journal.state[progressKeys+mirror]), &p)
	errBehind := json.Unmarshal([]byte(s.journal.state[behindKeys+mirror]), &p.Behind)
	if errTimes != nil || errBehind != nil || p.Generation != generation {
		return setback.Progress{}
	}
	return p.Progress
}
