package meta

import (
	"slices"

	"tidemark/internal/core/types"
)

// PendingStart is a mirror's start position while it still has to be applied to some topics.
type PendingStart struct {
	// Timestamp is a time or one of the special values of ListOffsets.
	Timestamp types.Millis `json:"timestamp"`
	// Topics are those that the first discovery found and could not create; empty before it has finished.
	Topics []string `json:"topics,omitempty"`
}

// Covers reports whether the position applies to a topic. s may be nil.
func (s *PendingStart) Covers(topic string) bool {
	return s != nil && (len(s.Topics) == 0 || slices.Contains(s.Topics, topic))
}
