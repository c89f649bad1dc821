package planning

import (
	"fmt"
	"slices"

	"tidemark/internal/broker/mirror/status"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/writeback"
)

// The consequences that a preview states. Those without a full stop are followed by names.
const (
	noteAppend = "Append deletes nothing. Kafka's tail stays, and the records written here follow it at shifted offsets. Groups move by the offset map: " +
		"those past the failover point skip the tail, and the others read it. Offsets stored outside Kafka need the map, and exactly-once applications may miss the tail or count it twice"
	noteAppendCompacted = "With append, a compacted key keeps the tail's value unless it was written here later, and a key whose last write or tombstone has expired here comes back"
	noteRebuild         = "Rebuild DELETES the topic at Kafka and recreates it with exactly the records, keys and offsets held here. Kafka's tail is then only in the vault. " +
		"The topic gets a new id, and an abort does not bring the old topic back"
	noteOlderHere       = "This cluster has records below Kafka's log start. Only --rebuild copies them to Kafka, and a standby without its own retention deletes them too"
	noteOlderAtKafka    = "Kafka keeps records below this cluster's log start, and consumers can read them there. Delete them at Kafka afterwards, or copy them to the standby with `mirror refetch`"
	notePostponed       = "The records are recent, so retention.ms and message.timestamp.after.max.ms are lifted only if the return takes more than a day, for"
	noteRecopy          = "Afterwards the local logs move to the vault and are mirrored again in full"
	noteGaps            = "Offsets that compaction has emptied get fillers at Kafka, which consumers do not see"
	noteAppendTime      = "Returned records keep their append time, but its type becomes CreateTime"
	noteSkippedTopics   = "These topics stay here, because they are outside the mirror's filter, belong to another mirror or are not fully writable"
	noteExtraPartitions = "Kafka has partitions that do not exist here, and they are left as they are"
	noteLiftFence       = "The switchover's ACL fence also denies this user, so it is removed BEFORE the copy, and Write cannot be checked until then. A super user would keep it until the end."
	noteDirect          = writeback.Verification + " is turned off on ALL Kafka brokers until the return ends. Other transactional producers there lose " +
		"that protection against hanging transactions meanwhile. --keep-broker-settings avoids this."
	noteCoordinated = "Transactions are replayed through Kafka's coordinators. A Kafka leader election, or an interruption longer than transaction.max.timeout.ms, can then add a marker " +
		"that halts the return and calls for a rebuild. The reason is that "
	noteClients = "Keep all clients away from these topics at Kafka until the return says otherwise. Consumers must then RESTART there: one that keeps running loses its position."
)

// isRoutine reports whether a note explains what every such return does, or what the difference shows.
func isRoutine(note string) bool {
	return slices.Contains([]string{noteAppend, noteRebuild, notePostponed, noteRecopy, noteGaps, noteAppendTime, noteHandover, noteUncompared}, note)
}

// explain states what a topic's mode means. Until one is chosen, it states both.
func (p *planner) explain(t meta.ReturnTopic, shown status.ReturnTopicPlan) {
	note := func(applies bool, sentence string) {
		if applies {
			p.notes.About(sentence, t.Name)
		}
	}
	appends := t.Mode == "" || t.Mode == meta.ModeAppend
	note(appends, noteAppend)
	note(appends && shown.Compacted, noteAppendCompacted)
	note(t.Mode == "" || t.Mode == meta.ModeRebuild, noteRebuild)
	note(t.Mode == meta.ModeCreate, fmt.Sprintf("Created at Kafka with replication factor %d", t.Replicas))
	note(t.Recopy, noteRecopy)
	note(shown.Gaps > 0 && !t.Renumber, noteGaps)
	for _, s := range t.Settings {
		note(s.Key == writeback.TimestampType && s.During != s.After, noteAppendTime)
		note(s.Key == writeback.MaxBytes && s.During != s.After, "Batches here can exceed Kafka's max.message.bytes, which is raised to "+s.During+" for the copy")
	}
}
