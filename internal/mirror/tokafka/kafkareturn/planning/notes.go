package planning

import (
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/mirror/report/briefing"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/kafkareturn/findings"
	"tidemark/internal/mirror/tokafka/kafkareturn/localstate"
	"tidemark/internal/mirror/tokafka/kafkareturn/planrecord"
)

// The consequences that a preview states. Those without a full stop are followed by names.
const (
	noteAppend = "Append deletes nothing. Kafka's tail stays, and the records written here follow it at shifted offsets. Groups move by the offset map: " +
		"those past the failover point skip the tail, and the others read it. Offsets stored outside Kafka need the map, and exactly-once applications may miss the tail or count it twice"
	noteAppendCompacted = "With append, a compacted key keeps the tail's value unless it was written here later, " +
		"and a key whose last write or tombstone has expired here comes back"
	noteRebuild = "Rebuild DELETES the topic at Kafka and recreates it with exactly the records, keys and offsets held here. Kafka's tail is then only in the vault. " +
		"The topic gets a new id, and an abort does not bring the old topic back"
	noteOlderHere    = "This cluster has records below Kafka's log start. Only --rebuild copies them to Kafka, and a standby without its own retention deletes them too"
	noteOlderAtKafka = "Kafka keeps records below this cluster's log start, and consumers can read them there. Delete them at Kafka afterwards, or copy them to the standby with `mirror refetch`"
	notePostponed    = "The records are recent, so retention.ms and message.timestamp.after.max.ms are lifted only if " +
		"the return takes more than a day, for"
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
	return slices.Contains([]string{noteAppend, noteRebuild, notePostponed, noteRecopy, noteGaps, noteAppendTime,
		noteHandover, noteUncompared}, note)
}

// explain states what a topic's mode means. Until one is chosen, it states both.
func (p *planner) explain(t meta.ReturnTopic, shown status.ReturnTopicPlan) {
	kind := note.Detail.Of("mode")
	add := func(applies bool, sentence string) {
		if applies {
			p.notes.As(kind).About(sentence, t.Name)
		}
	}
	appends := t.Mode == "" || t.Mode == meta.ModeAppend
	add(appends, noteAppend)
	if appends && shown.Compacted {
		p.notes.As(note.Warning.Of("append-compacted").Says("Keys can keep the values of Kafka's tail, "+
			"and deleted ones can come back, in")).
			About(noteAppendCompacted, t.Name)
	}
	add(t.Mode == "" || t.Mode == meta.ModeRebuild, noteRebuild)
	add(t.Mode == meta.ModeCreate, fmt.Sprintf("Created at Kafka with replication factor %d", t.Replicas))
	add(t.Recopy, noteRecopy)
	add(shown.Gaps > 0 && !t.Renumber, noteGaps)
	for _, s := range t.Settings {
		add(s.Key == writeback.TimestampType && s.During != s.After, noteAppendTime)
		add(s.Key == writeback.MaxBytes && s.During != s.After,
			"Batches here can exceed Kafka's max.message.bytes, which is raised to "+s.During+" for the copy")
	}
}

var uncompared = note.Warning.Of("uncompared").Says("These could not be compared with Kafka's")

func (p *planner) denied(operation acl.Operation) note.Note {
	return note.Blocker.Of(briefing.Denied).Says("%s lacks permissions at Kafka", p.kafka.Config().Principal()).
		About(kafkaOperations[operation])
}

func (p *restorePlanner) stopClients() note.Note {
	action := "Stop all producers and consumers of the topics until the restore has ended"
	if len(p.to.Offsets) > 0 {
		action += ", including"
	}
	return note.Before.Of("stop-clients").Asks(action).About(planrecord.GroupsOf(p.to.Offsets)...)
}

func restartKind(reason string) note.Note {
	if reason == localstate.RestartLowerOffsets || reason == localstate.RestartNotFetching {
		return findings.StopConsumers
	}
	return findings.Restart
}

func replayKind(scope string) note.Note {
	switch scope {
	case meta.ReplayNone:
		return note.Detail.Of("rewritten")
	case meta.ReplayReview:
		return note.Loss.Of("withheld")
	}
	return findings.Replay
}

// findings returns the typed notes and blockers. The mirror's user is meant to read only, so the remedy
// for its missing permissions is another user.
func (p *planner) findings() []note.Note {
	notes, commands := slices.Concat(p.blockers.Notes(), p.notes.Notes(), p.inherited), p.required
	if note.Has(notes, briefing.Denied) && maps.Equal(p.ret.ClientConfig, p.mirrorConfig()) {
		notes = append(notes, note.Fix.Of(briefing.UseAdmin).
			Asks("Preview again with the client properties of a Kafka user who may write. The mirror's user should only read."))
	} else {
		commands = append(p.needed.commands(p.kafka.Config()), commands...)
	}
	if len(commands) > 0 {
		notes = append(notes,
			note.Fix.Of("grants").Asks("Have a Kafka administrator run these commands, and preview again.", commands...))
	}
	return notes
}

// recordSteps keeps the preview's steps that the result repeats.
func (p *planner) recordSteps() {
	for _, n := range note.Arrange(p.notes.Notes()) {
		switch n.Code {
		case findings.Restart.Code, findings.RestartStalled.Code:
			findings.Record(p.ret, n)
		case findings.StopConsumers.Code:
			findings.Record(p.ret, findings.Restart.About(n.Subjects...))
		case findings.PauseOperator.Code:
			findings.Record(p.ret, findings.ResumeOperator)
		}
	}
}
