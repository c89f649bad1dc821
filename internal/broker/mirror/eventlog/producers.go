package eventlog

// Events about producers that came from a mirror's source.
const (
	// SequenceGap: an idempotent producer continued after records that the promotion lost.
	SequenceGap = "SEQUENCE_GAP"
	// TransactionInDoubt: a transactional producer got a fatal error, because continuing could duplicate records.
	TransactionInDoubt = "TRANSACTION_IN_DOUBT"
)
