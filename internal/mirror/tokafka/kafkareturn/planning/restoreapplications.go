package planning

import (
	"cmp"
	"context"
	"slices"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/outcome"
	"tidemark/internal/core/standby/returnplan"
	"tidemark/internal/core/standby/returnplan/findings"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/txnhistory"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/mirror/tokafka/kafkareturn/applications"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
	"tidemark/internal/protocol/source"
)

var restoreReplayNotes = map[string]note.Note{
	meta.ReplayAll: returnplan.NoteReplay.Explains("Afterwards, " +
		"one replay brings back the newer records that you want to keep, of"),
	meta.ReplayPart: returnplan.NoteReplay.Explains("Afterwards, one replay brings back the newer records, " +
		"without the output of exactly-once applications, of"),
	meta.ReplayNone: note.Detail.Of("rewritten").Says(
		"Exactly-once applications write their output again, so the replay leaves out"),
	meta.ReplayReview: note.Loss.Of("withheld").Says("A replay might double the output of exactly-once applications, " +
		"so it leaves out these topics unless you name them"),
}

// planApplications returns what replacing the topics does to exactly-once applications, and decides what to replay.
// The changes include the newer records of deleted topics, which the source does not show.
func (p *restorePlanner) planApplications(ctx context.Context, present kafkastate.Groups) ([]outcome.Change, error) {
	if !p.to.Replace {
		return nil, nil
	}
	newer, err := p.surveyNewer(ctx)
	if err != nil {
		return nil, err
	}
	facts, moved := p.readApplicationFacts(ctx, present), movedGroups(p.to.Offsets, p.ret.OldOffsets)
	var changes []outcome.Change
	var restored []applications.Topic
	for _, name := range p.topics {
		t := applications.Topic{Name: name, Writers: newer[name].writers, Moved: moved[name]}
		if newer[name].unread != "" {
			p.draft.Notes.AddFor(note.Warning.Of("writers-unknown").Says("Cannot read who wrote the newer records (%s) of",
				phrase.Brief(newer[name].unread)), name)
			t.Writers.Add(writeback.TailWriters{Plain: true, Producers: facts.transactors.Since(name, facts.since)})
		}
		if n := newer[name].onlyHere; n > 0 {
			changes = append(changes, outcome.Change{Kind: outcome.KindNewerLeave, Topic: name, Offsets: n,
				Text: "got up to " + phrase.Count(n, "newer record") + " before its deletion; they go to the vault"})
		}
		restored = append(restored, t)
	}
	found, err := p.findApplications(ctx, facts, restored)
	if err != nil {
		return nil, err
	}
	p.planRestoreReplays(found, facts.commits)
	return append(changes, found.Splits(p.filter.Group)...), nil
}

// planRewinds returns what a restore of offsets alone does to exactly-once applications.
func (p *restorePlanner) planRewinds(ctx context.Context, present kafkastate.Groups) ([]outcome.Change, error) {
	back := map[string][]string{}
	for _, o := range p.to.Offsets {
		if o.Before < 0 || o.Offset < o.Before {
			back[o.Topic] = append(back[o.Topic], o.Group)
		}
	}
	var rewound []applications.Topic
	for _, name := range p.topics {
		rewound = append(rewound, applications.Topic{Name: name, Moved: slices.Compact(back[name])})
	}
	found, err := p.findApplications(ctx, p.readApplicationFacts(ctx, present), rewound)
	return found.Splits(p.filter.Group), err
}

// findApplications names the applications, proposes the restore that keeps them exact, and says what is unproven.
func (p *restorePlanner) findApplications(
	ctx context.Context, facts *applicationFacts, topics []applications.Topic,
) (applications.Found, error) {
	found, err := applications.Find(ctx, facts, topics)
	p.draft.Notes.Add(note.Detail.Of("applications").For(findings.FirstLines(found.Summary(),
		"%d more exactly-once applications are affected.")...)...)
	more := slices.DeleteFunc(slices.Clone(found.Missing), func(name string) bool {
		return found.Topics[name].Unrestorable || outcome.Accepted(p.query.Accept).Has(outcome.SplitApplication, name)
	})
	if len(more) > 0 {
		p.proposed = planrecord.Sorted(slices.Concat(p.topics, more))
	}
	if suspects := facts.transactional(); facts.unread != nil && len(suspects) > 0 {
		p.draft.Notes.AddFor(note.Warning.Of("applications-unknown").Says("Cannot read Kafka's %s (%v), "+
			"so exactly-once applications are not recognized. Replace the input and the output of each together. "+
			"These topics have transactions", txnhistory.OffsetsTopic, facts.unread), suspects...)
		if source.CodeOf(facts.unread) == source.CodeTopicAuthorizationFailed {
			p.draft.Permissions.Proving.Add(returnplan.OnTopic(txnhistory.OffsetsTopic), acl.Read)
		}
	}
	switch {
	case len(found.Applications) == 0:
	case facts.unlisted != nil:
		p.draft.Notes.Add(note.Warning.Of("outputs-unknown").Says("Cannot list all of Kafka's producers, "+
			"so these applications may have more output topics: %v.", facts.unlisted))
	case facts.mayHaveForgotten():
		p.draft.Notes.Add(note.Warning.Of("outputs-unknown").Says("Kafka forgets a producer after a day, " +
			"so these applications may have more output topics, to which they have not written since."))
	}
	return found, err
}

// planRestoreReplays takes the advice for a return that rebuilds the replaced topics, and appends to the missing ones.
func (p *restorePlanner) planRestoreReplays(found applications.Found, commits writeback.Commits) {
	var facts []writeback.TopicFacts
	for name, t := range found.Topics {
		f := writeback.TopicFacts{Name: name, Mode: meta.ModeRebuild}
		switch {
		case planrecord.Has(p.topics, name):
			f.Writers, f.Consumed = t.Writers, len(t.Moved) > 0
			f.Writers.Plain = f.Writers.Plain || p.query.FenceACL // producers may write until the fence stands
		case planrecord.Has(found.Missing, name):
			f.Mode, f.Writers = meta.ModeContinue, writeback.TailWriters{Plain: true, Producers: t.Writers.Producers}
		}
		facts = append(facts, f)
	}
	for i, c := range commits.List {
		commits.List[i].Moves = p.filter.Group(c.Group)
	}
	advice := writeback.Advise(facts, commits)
	for i, t := range p.ret.Topics {
		a := advice[t.Name]
		if a.Replay != "" && p.to.ListsEntries && p.proposed == nil {
			p.draft.Notes.AddFor(restoreReplayNotes[a.Replay], t.Name)
		}
		p.ret.Topics[i].Replay = &meta.TailReplay{Scope: cmp.Or(a.Replay, meta.ReplayAll), Rewritten: a.Rewritten}
	}
}
