package eventlog

// Events about producers that came from a mirror's source.
const (
	// SequenceGap: an idempotent producer continued after records that the promotion lost.
	SequenceGap = "SEQUENCE_GAP"
	// TransactionInDoubt: a transactional producer got a fatal error, because continuing could duplicate records.
	TransactionInDoubt = "TRANSACTION_IN_DOUBT"
	// MayBePartial: a transaction that a failover kept open was committed, perhaps without all its records.
	MayBePartial = "TRANSACTION_MAY_BE_PARTIAL"
	// MayBeSplit: a transaction that a promotion kept open may end committed in some partitions and aborted in others.
	MayBeSplit = "TRANSACTION_MAY_BE_SPLIT"
	// KeptAborted: a transaction was aborted that a promotion kept open, or may have had to.
	KeptAborted = "TRANSACTION_ABORTED"
)
