package tasks

import (
	"tidemark/internal/core/types"
)

// HasVerified reports whether this broker's newest task for a mirror has read a partition back from Kafka up to an offset.
func (w *Worker) HasVerified(mirror string, tp types.TopicPartition, atKafka types.Offset) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	s := w.sessions[mirror]
	if s == nil {
		return false
	}
	s.last.mu.Lock()
	defer s.last.mu.Unlock()
	for _, r := range s.last.report.Results {
		if r.TopicPartition == tp && r.Verified >= atKafka {
			return true
		}
	}
	return false
}
