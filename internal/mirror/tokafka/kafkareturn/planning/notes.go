package planning

import (
	"maps"
	"slices"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/returnplan/findings"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/returnplan/returnapi"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/mirror/status"
)

// explain states what a topic's mode means. Until one is chosen, it states both.
func (p *planner) explain(t meta.ReturnTopic, shown status.ReturnTopicPlan) {
	add := func(applies bool, n note.Note) {
		if applies {
			p.notes.AddFor(n, t.Name)
		}
	}
	appends := t.Mode == "" || t.Mode == meta.ModeAppend
	add(appends, noteAppend)
	add(appends && shown.Compacted, noteAppendCompacted)
	add(t.Mode == "" || t.Mode == meta.ModeRebuild, noteRebuild)
	add(t.Mode == meta.ModeCreate, detail("mode", "Created at Kafka with replication factor %d", t.Replicas))
	add(t.Recopy, noteRecopy)
	add(shown.Gaps > 0 && !t.Renumber, noteGaps)
	for _, s := range t.Settings {
		add(s.Key == writeback.TimestampType && s.During != s.After, noteAppendTime)
		add(s.Key == writeback.MaxBytes && s.During != s.After,
			detail("mode", "Batches here can exceed Kafka's max.message.bytes, which is %s during the copy", s.During))
	}
}

func pauseOperator(until string) note.Note {
	return notePauseOperator.Explains("If Strimzi or another topic operator manages these topics, pause it until the "+
		"%s, and give it their final settings. It would revert the settings that protect the records of", until)
}

func (p *planner) denied(operation acl.Operation, on string) note.Note {
	return blocker(returnapi.Denied, "%s lacks permissions at Kafka", p.kafka.Config().Principal()).
		About(kafkaOperations[operation]).Explains("%s", p.lacks(operation, on))
}

func (p *restorePlanner) stopClients() note.Note {
	action := "Stop all producers and consumers of the topics until the restore has ended"
	if len(p.to.Offsets) > 0 {
		action += ", including"
	}
	return note.Before.Of("stop-clients").Asks(action).About(planrecord.GroupsOf(p.to.Offsets)...)
}

func (p *planner) isBlocked() bool {
	return slices.ContainsFunc(p.notes, func(n note.Note) bool { return n.Severity == note.Blocker })
}

// gathered returns the blockers and the other findings.
func (p *planner) gathered() (blockers, others []note.Note) {
	for _, n := range p.notes.Gathered() {
		if n.Severity == note.Blocker {
			blockers = append(blockers, n)
		} else {
			others = append(others, n)
		}
	}
	return blockers, others
}

func (p *planner) messages() (blockers, others []string) {
	blocking, rest := p.gathered()
	return note.Messages(blocking), note.Messages(rest)
}

// findings adds the steps that remove the blockers. The mirror's user is meant to read only, so the remedy
// for its missing permissions is another user.
func (p *planner) findings() []note.Note {
	notes := slices.Concat(p.gathered())
	commands := p.required
	if note.Has(notes, returnapi.Denied) && maps.Equal(p.ret.ClientConfig, p.mirrorConfig()) {
		notes = append(notes, note.Fix.Of(returnapi.UseAdmin).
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
	for _, n := range note.Arrange(p.notes.Gathered()) {
		switch n.Code {
		case findings.Restart.Code, findings.RestartStalled.Code:
			findings.Record(p.ret, n)
		case noteStopConsumers.Code:
			findings.Record(p.ret, findings.Restart.About(n.Subjects...))
		case notePauseOperator.Code:
			findings.Record(p.ret, findings.ResumeOperator)
		}
	}
}
