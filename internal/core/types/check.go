package types

// Check says how a fetch relates to the comparison of a log that has copied compaction gaps (R31).
type Check uint8

const (
	// CheckNone is an ordinary fetch.
	CheckNone Check = iota
	// CheckPending is an ordinary fetch by a follower that must not join the ISR yet.
	CheckPending
	// CheckRead is a read for the comparison. It says nothing about a follower's position, and
	// a log that is unchecked itself rejects it.
	CheckRead
)
