package returnplan

import (
	"fmt"

	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/returnplan/findings"
	"tidemark/internal/core/standby/returnplan/returnapi"
	"tidemark/internal/core/types"
)

// Blocker returns a finding that keeps a plan from starting.
func Blocker(code, text string, args ...any) note.Note {
	return note.Blocker.Of(code).Says(text, args...)
}

// Loss returns a finding about records or positions that applications lose.
func Loss(code, text string, args ...any) note.Note { return note.Loss.Of(code).Says(text, args...) }

// Warning returns a finding that the operator should read before confirming.
func Warning(code, text string, args ...any) note.Note {
	return note.Warning.Of(code).Says(text, args...)
}

// Detail returns a finding that only the full preview shows.
func Detail(code, text string, args ...any) note.Note {
	return note.Detail.Of(code).Says(text, args...)
}

// Routine is a detail that explains what every such return does, or what the difference shows.
func Routine(code, text string) note.Note {
	n := Detail(code, "%s", text)
	n.Routine = true
	return n
}

// The findings that have a name. A message without a full stop is followed by the names that it applies to.
// Where the full message depends on the plan, the planner adds it with Explains.
var (
	noteKeptStays = Warning("kept-stays", "These topics are NOT returned, because Kafka had deleted them before the "+
		"failover and nobody has written to them since. Delete them here, or return them with --topic")
	noteRecreatedAtKafka = Warning("recreated-at-kafka", "The return brings back the earlier records of these topics, "+
		"which Kafka has recreated. If that was intended, leave out")
	// NoteMetadataCleared names the groups whose commits lose their metadata.
	NoteMetadataCleared = Warning("metadata-cleared", "These groups lose their commits' metadata, "+
		"which may refer to offsets that change, and can repeat records")
	noteEarly = note.Outcome.Of(returnapi.Early).Says("The topics are still mirrored, " +
		"so this previews the return that would follow a switchover now. It has no plan id.")
	noteShiftsSavepoint = Loss("savepoint-shifted", "A Flink job that reads one of these topics would MISS and "+
		"REPEAT records, because an append shifts the offsets in its savepoint. Choose --rebuild for its input")
	noteForeignTopics = Warning("topics-stay", "These topics stay here, because they belong to another mirror")
	noteOlderAtKafka  = Warning("older-at-kafka",
		"Kafka keeps records below this cluster's log start, and consumers can read them there. "+
			"Delete them at Kafka afterwards, or copy them to the standby with `mirror refetch`")
	noteUnstarted = Warning("unstarted", "Kafka reports no start offset of these share groups in some partitions "+
		"of the deleted topics. If they have read there, its share coordinator is failing, "+
		"and they would lose their positions. Check with kafka-share-groups.sh --describe")
	noteLiftFence = Warning("fence-lifted", "The switchover's ACL fence also denies this user, so it is removed "+
		"BEFORE the copy, and Write cannot be checked until then. A super user would keep it until the end.")
	noteShareGroups = Warning("share-groups", "Only the start offsets of share groups move. "+
		"Records that they have finished above those are delivered again, and delivery counts start over")
	NotePauseOperator = note.Before.Of("pause-operator").
				Asks("If Strimzi or another topic operator manages these topics, pause it")
	noteStopConsumers = note.Before.Of("stop-consumers").
				Asks("Stop these consumers, because the cutover waits for them")
	NoteStopGroups = note.Before.Of("stop-groups").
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
	noteUncompared = Routine("passwords", "Passwords are neither compared nor copied to Kafka.")
	noteHandover   = Routine("handover", "Running clients move with the cutover; keep them away from Kafka until then.")
)

// ClockTime formats whole seconds as the command line takes a duration.
func ClockTime(ms types.Millis) string {
	switch seconds := ms / 1000; {
	case seconds < 60:
		return fmt.Sprintf("%ds", seconds)
	case seconds < 3600:
		return fmt.Sprintf("%dm%ds", seconds/60, seconds%60)
	default:
		return fmt.Sprintf("%dh%dm%ds", seconds/3600, seconds/60%60, seconds%60)
	}
}
