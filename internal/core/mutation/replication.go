package mutation

// Log disables rules of log storage, retention and compaction.
type Log struct {
	EpochAtBatch      bool // R4: a copied epoch's entry starts at its batch and not at the old log end
	KeepTrailingEntry bool // R3: a follower keeps the entry of its own election without records
	CutKeepsHistory   bool // R1 step 5: the history is not cut with the log
	// EpochAtFirstRecord (R3): an election leaves no entry; the epoch begins with the first record that it writes.
	EpochAtFirstRecord bool
	// EpochUnsynced (R3): the history is written beside the log and not synced.
	EpochUnsynced bool
	// RetainAboveMark: retention doesn't stop at the high watermark.
	RetainAboveMark bool
	// IgnorePauses: producers expire by the wall clock while a mirror has no contact with its source.
	IgnorePauses bool
	// IgnoreGaps (R31): a log that copies a compaction gap is not marked as unchecked.
	IgnoreGaps bool
	// IgnoreRelaxedCompaction (R31): a compacted mirror is not marked when its settings change to keep more.
	IgnoreRelaxedCompaction bool
	// CompactNewest: compaction drops the newest record of a key with the others.
	CompactNewest bool
	// CompactAborted (KIP-98): a record of an aborted transaction counts as the newest of its key.
	CompactAborted bool
	// DropMarkers (KIP-98): compaction drops markers while records of their transactions are left.
	DropMarkers bool
	// AnyCoordinatorEpoch (KIP-98): a marker is taken of a coordinator that a later one has followed.
	AnyCoordinatorEpoch bool
	// CutSharedInPlace (I-310): a file that a fork holds too is cut like any other.
	CutSharedInPlace bool
}

// Follower disables rules of fetching and truncation.
type Follower struct {
	TakeLate           bool // R13: an answer is taken whatever session and offset it was for
	CutToHighWatermark bool // R13: a divergence cuts to the high watermark
	OwnEndOnly         bool // R13: a divergence cuts where the answer's epoch ends here, whatever its end there
	IgnoreDivergence   bool // R13: no epoch comparison
}

// Leader disables rules of the high watermark and ISR membership.
type Leader struct {
	CountUnproved       bool // R14: who has not fetched in this leader epoch counts as if it held everything
	ShrinkUncommitted   bool // R10, R14: a removal from the ISR counts before the metadata store has it
	JoinBelowEpochStart bool // R15: reaching the high watermark is enough
	JoinInAnyEpoch      bool // R15: a join carries the present registration, whichever the fetch was of
	JoinBelowLogStart   bool // R15: who joins may hold records that this leader has deleted
	JoinAboveLogStart   bool // R15: a follower may join although it lacks the leader's oldest records
}

// FetchSessions disables rules of incremental fetch sessions.
type FetchSessions struct {
	// NoNews (KIP-227): a mark that has moved isn't told by itself, only with records.
	NoNews bool
}
