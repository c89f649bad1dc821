package clientplan

import (
	"tidemark/internal/core/standby/returnplan"
	"tidemark/internal/core/standby/writeback"
)

// A message without a full stop is followed by the names that it applies to.
var (
	blockCommittedHere = returnplan.Blocker("committed-here", "Choose --rebuild for these topics, "+
		"because transactions are committed here and not at Kafka, or still can be")
	noteAppend = returnplan.Routine("mode",
		"Append deletes nothing. Kafka's unmirrored records stay, and those written here follow at new offsets. "+
			"Groups get the unmirrored records from the vault, as after a rebuild. "+
			"A consumer that starts before the failover point reads them in their old place too")
	noteAppendCompacted = returnplan.Warning("append-compacted",
		"Keys can keep Kafka's unmirrored values, and deleted ones can come back, in").
		Explains("With append, a compacted key keeps its unmirrored value unless it was written here later, " +
			"and a key whose last write or tombstone has expired here comes back")
	noteAppendTime    = returnplan.Routine("mode", "Returned records keep their append time, but its type becomes CreateTime")
	noteCommittedHere = returnplan.Loss("committed-here",
		"Transactions are or can be committed here, and stay ABORTED at Kafka, "+
			"whose consumers will not get their records. Only --rebuild avoids that for")
	noteCoordinated = returnplan.Warning("coordinated",
		"Transactions go through Kafka's coordinators, where an election can halt the copy. The details say why.")
	noteExtraPartitions = returnplan.Warning("extra-partitions",
		"Kafka has partitions that do not exist here, and they are left as they are")
	noteGaps = returnplan.Routine("mode",
		"Offsets that compaction has emptied get placeholders at Kafka, which consumers do not see")
	noteOlderHere = returnplan.Warning("older-here", "This cluster has records below Kafka's log start. "+
		"Only --rebuild copies them to Kafka, and a standby without its own retention deletes them too")
	notePostponed = returnplan.Routine("postponed", "The records are recent, "+
		"so retention.ms and message.timestamp.after.max.ms are lifted only if the return takes more than a day, for")
	noteRebuild = returnplan.Routine("mode", "Rebuild DELETES the topic at Kafka and recreates it with exactly the records, "+
		"keys and offsets held here. Kafka's unmirrored records are then only in the vault. "+
		"The topic gets a new id, and an abort does not bring the old topic back")
	noteRecopy       = returnplan.Routine("mode", "Afterwards the local logs move to the vault and are mirrored again in full")
	noteVerification = returnplan.Warning("verification-off", "Transaction verification is off on ALL Kafka brokers meanwhile.").
				Asks("--keep-broker-settings avoids that.").
				Explains(writeback.Verification + " is turned off on ALL Kafka brokers until the return ends. " +
			"Other transactional producers there lose that protection against hanging transactions meanwhile. " +
			"--keep-broker-settings avoids this.")
)
