// Package restorepoint defines the consistent points that the history and the archive store, and chooses the one
// that a restore uses. A point is what a consistent failover would have promoted at that moment.
package restorepoint

import "tidemark/internal/core/types"

// Own stands in place of a mirror's name for the topics that clients write to on this cluster.
const Own = ""

// Point is what one node knew of one mirror's topics, or of the Own ones. It is never modified.
type Point struct {
	Times
	// Topics is empty until a search for a consistent point has succeeded.
	Topics map[types.TopicID]*Topic `json:"topics,omitempty"`
}

// Times are on the clock of the node that found the point, and 0 if unknown.
type Times struct {
	// By CopiedAt, every partition had all that the source had at Copied.
	Copied   types.Millis `json:"copied,omitempty"`
	CopiedAt types.Millis `json:"copiedAt,omitempty"`
	// FoundAt is when Topics was last known to be the newest consistent point. It has all records up to Complete,
	// except in partitions that lag by more than MaxRewind, and in those that depend on such a partition.
	FoundAt  types.Millis `json:"foundAt,omitempty"`
	Complete types.Millis `json:"complete,omitempty"`
	// OffsetsUnknown means that __consumer_offsets could not be read, so the topics have no Offsets.
	OffsetsUnknown bool `json:"offsetsUnknown,omitempty"`
	// NoTransactions means that no client has ever begun a transaction on this cluster.
	NoTransactions bool `json:"noTransactions,omitempty"`
}

// Topic is one topic's part of a consistent point.
type Topic struct {
	// Ends has an offset for each partition.
	Ends          []types.Offset `json:"ends"`
	Transactional bool           `json:"transactional,omitempty"`
	// Offsets are those that groups commit in transactions.
	Offsets []Offset `json:"offsets,omitempty"`
}

// Offset is a committed offset, or -1 before the group's first commit.
type Offset struct {
	Group     string       `json:"group"`
	Partition int32        `json:"partition"`
	Offset    types.Offset `json:"offset"`
	Metadata  string       `json:"metadata,omitempty"`
	// Absent means that the source had no offset, so this one only replaces one that was polled. It is the last value
	// of a deleted offset, or in a Choice the log start for a group whose first commit follows the point.
	Absent bool `json:"absent,omitempty"`
}
