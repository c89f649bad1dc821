package logcopy

import (
	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
)

// lookahead bounds the batches that are examined beyond the scanner's. Only those in memory are.
const lookahead = 512

// commitsAhead reports whether a producer's next n markers are commits, and below an offset.
func (s *scanner) commitsAhead(producer types.ProducerID, n int, below types.Offset) bool {
	it := batch.Iterate(s.rest)
	for seen := 0; n > 0 && seen < lookahead && it.Next() && it.Header.BaseOffset < below; seen++ {
		if !it.Header.IsControl() || it.Header.ProducerID != producer {
			continue
		}
		if m, err := batch.ParseMarker(it.Raw); err != nil || m.Kind != batch.Commit {
			return false
		}
		n--
	}
	return n == 0
}

// isGapAhead reports whether an empty offset follows the scanner's entry closely.
func (s *scanner) isGapAhead() bool {
	end := s.offset() + 1 + types.Offset(s.unread) // if there were no gaps
	if end < s.header.NextOffset() {
		return true
	}
	it := batch.Iterate(s.rest)
	for seen := 0; seen < lookahead && it.Next(); seen++ {
		end += types.Offset(it.Header.RecordsCount)
		if end < it.Header.NextOffset() {
			return true
		}
	}
	return false
}
