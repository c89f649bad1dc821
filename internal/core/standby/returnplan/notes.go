package returnplan

import (
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/returnplan/findings"
	"tidemark/internal/core/standby/returnplan/returnapi"
	"tidemark/internal/core/standby/writeback"
)

func blocker(code, text string, args ...any) note.Note {
	return note.Blocker.Of(code).Says(text, args...)
}

func loss(code, text string, args ...any) note.Note { return note.Loss.Of(code).Says(text, args...) }

func warning(code, text string, args ...any) note.Note {
	return note.Warning.Of(code).Says(text, args...)
}

func detail(code, text string, args ...any) note.Note {
	return note.Detail.Of(code).Says(text, args...)
}

// routine is a detail that explains what every such return does, or what the difference shows.
func routine(code, text string) note.Note {
	n := detail(code, "%s", text)
	n.Routine = true
	return n
}

// The findings that have a name. A message without a full stop is followed by the names that it applies to.
// Where the full message depends on the plan, the planner adds it with Explains.
var (
	blockCommittedHere = blocker("committed-here", "Choose --rebuild for these topics, "+
		"because transactions are committed here and not at Kafka, or still can be")
	noteKeptStays = warning("kept-stays", "These topics are NOT returned, because Kafka had deleted them before the "+
		"failover and nobody has written to them since. Delete them here, or return them with --topic")
	noteRecreatedAtKafka = warning("recreated-at-kafka", "The return brings back the earlier records of these topics, "+
		"which Kafka has recreated. If that was intended, leave out")
	// NoteMetadataCleared names the groups whose commits lose their metadata.
	NoteMetadataCleared = warning("metadata-cleared", "These groups lose their commits' metadata, "+
		"which may refer to offsets that change, and can repeat records")
	noteEarly = note.Outcome.Of(returnapi.Early).Says("The topics are still mirrored, " +
		"so this previews the return that would follow a switchover now. It has no plan id.")
	noteDoubledOutput = loss("doubled-output",
		"Exactly-once output may be doubled, because Kafka keeps unmirrored transactions in")
	noteShiftsSavepoint = loss("savepoint-shifted", "A Flink job that reads one of these topics would MISS and "+
		"REPEAT records, because an append shifts the offsets in its savepoint. Choose --rebuild for its input")
	noteCommittedHere = loss("committed-here",
		"Transactions are or can be committed here, and stay ABORTED at Kafka, "+
			"whose consumers will not get their records. Only --rebuild avoids that for")
	noteRetried = loss("retried", "Records that a producer has sent again after the failover will be there twice, in").
			Asks("A truncation or --rebuild avoids that.")
	noteAppendCompacted = warning("append-compacted",
		"Keys can keep Kafka's unmirrored values, and deleted ones can come back, in").
		Explains("With append, a compacted key keeps its unmirrored value unless it was written here later, " +
			"and a key whose last write or tombstone has expired here comes back")
	noteVerification = warning("verification-off", "Transaction verification is off on ALL Kafka brokers meanwhile.").
				Asks("--keep-broker-settings avoids that.").
				Explains(writeback.Verification + " is turned off on ALL Kafka brokers until the return ends. " +
			"Other transactional producers there lose that protection against hanging transactions meanwhile. " +
			"--keep-broker-settings avoids this.")
	noteCoordinated = warning("coordinated",
		"Transactions go through Kafka's coordinators, where an election can halt the copy. The details say why.")
	noteForeignTopics = warning("topics-stay", "These topics stay here, because they belong to another mirror")
	noteOlderAtKafka  = warning("older-at-kafka",
		"Kafka keeps records below this cluster's log start, and consumers can read them there. "+
			"Delete them at Kafka afterwards, or copy them to the standby with `mirror refetch`")
	noteUnstarted = warning("unstarted", "Kafka reports no start offset of these share groups in some partitions "+
		"of the deleted topics. If they have read there, its share coordinator is failing, "+
		"and they would lose their positions. Check with kafka-share-groups.sh --describe")
	noteLiftFence = warning("fence-lifted", "The switchover's ACL fence also denies this user, so it is removed "+
		"BEFORE the copy, and Write cannot be checked until then. A super user would keep it until the end.")
	noteShareGroups = warning("share-groups", "Only the start offsets of share groups move. "+
		"Records that they have finished above those are delivered again, and delivery counts start over")
	noteOlderHere = warning("older-here", "This cluster has records below Kafka's log start. "+
		"Only --rebuild copies them to Kafka, and a standby without its own retention deletes them too")
	noteExtraPartitions = warning("extra-partitions",
		"Kafka has partitions that do not exist here, and they are left as they are")
	notePauseOperator = note.Before.Of("pause-operator").
				Asks("If Strimzi or another topic operator manages these topics, pause it")
	noteStopConsumers = note.Before.Of("stop-consumers").
				Asks("Stop these consumers, because the cutover waits for them")
	noteStopGroups = note.Before.Of("stop-groups").
			Asks("Once the copy has caught up, the cutover waits until you stop the consumers of")
	noteTwoPhase = note.Before.Of("flink").
			Asks("Kafka rejects the commit that a Flink job repeats when it restores a checkpoint from here. " +
			"Stop each job with a savepoint before the cutover, which does not abort its transactions. " +
			"Start it at Kafka with a new uid for its Kafka sink and --allowNonRestoredState. The transactional ids are")
	noteClients = findings.MoveClients.Explains("Keep all clients away from these topics at Kafka until the " +
		"return says otherwise. Consumers must then RESTART there: one that keeps running loses its position.")
	// NoteReplay is the step that brings back the records that a plan moves to the vault.
	NoteReplay = note.Later.Of("replay").
			Asks("Run the replay that the result prints, to bring back the vault's records of")
	noteRereads = detail("rereads", "A running consumer without a group keeps its offset, "+
		"so it reads as many records again as the offsets are shifted in")
	noteAppend = routine("mode",
		"Append deletes nothing. Kafka's unmirrored records stay, and those written here follow at shifted offsets. "+
			"Groups move by the offset map: those past the failover point skip the unmirrored records, and the others read them. "+
			"Offsets stored outside Kafka need the map, and exactly-once applications may miss those records or count them twice")
	noteRebuild = routine("mode", "Rebuild DELETES the topic at Kafka and recreates it with exactly the records, "+
		"keys and offsets held here. Kafka's unmirrored records are then only in the vault. "+
		"The topic gets a new id, and an abort does not bring the old topic back")
	noteRecopy = routine("mode", "Afterwards the local logs move to the vault and are mirrored again in full")
	noteGaps   = routine("mode",
		"Offsets that compaction has emptied get placeholders at Kafka, which consumers do not see")
	noteAppendTime = routine("mode", "Returned records keep their append time, but its type becomes CreateTime")
	noteUncompared = routine("passwords", "Passwords are neither compared nor copied to Kafka.")
	notePostponed  = routine("postponed", "The records are recent, "+
		"so retention.ms and message.timestamp.after.max.ms are lifted only if the return takes more than a day, for")
	noteHandover = routine("handover", "Running clients move with the cutover; keep them away from Kafka until then.")
)
