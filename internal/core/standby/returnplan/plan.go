// Package returnplan decides what a return to Kafka does. Plan is a function of the facts about both clusters and of
// the operator's request. Package kafkareturn/planning gathers the facts. See docs/internals/return.md.
package returnplan

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/returnplan/findings"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/returnplan/returnapi"
	"tidemark/internal/core/standby/writeback"
)

// Result is a plan with its preview.
type Result struct {
	// Draft's plan lacks its id, and what it needs to connect to Kafka.
	*Draft
	// Request is the one that was planned, with its lists sorted.
	Request returnapi.ReturnRequest
	// InOrder is the request of Preview.PlanInOrder, if there is one.
	InOrder returnapi.ReturnRequest
	// Preview lacks the commands that grant Permissions.
	Preview returnapi.ReturnPlan

	// toCarry has the kinds of changes that the plan leaves out.
	toCarry       []string
	shouldDeliver bool
	// halfRenumbered are the topics whose renumbering by an aborted return the plan does not continue.
	halfRenumbered []string
	estimate       estimate
	// curable are the appends that a rebuild would improve on.
	curable []curableAppend
}

// planning is what the steps of one call share. They add to the draft and the preview, and pass on all else explicitly.
type planning struct {
	facts   *Facts
	request returnapi.ReturnRequest
	draft   *Draft
	shown   returnapi.ReturnPlan
	// topics are in the order of the facts, once they have been surveyed.
	topics []*topic
	// tails has an element for each of them, once their replays are planned.
	tails []*tail
	// left names the changes that the plan does not carry, and toCarry the kinds with which it would.
	left, toCarry  []string
	halfRenumbered []string
	estimate       estimate
}

// Plan plans a return. It does not change the facts.
func Plan(f *Facts, r returnapi.ReturnRequest) Result {
	r = Normalized(r)
	p := newPlanning(f, r, &meta.Return{
		Phase: meta.ReturnSaving, ClusterID: f.Kafka.ClusterID, Accepted: r.Accept, Carry: r.Carry, Undo: meta.UndoPossible,
		CopyOnly: r.CopyOnly, TimeoutMs: cmp.Or(r.TimeoutMs, planrecord.DefaultTimeout), MoveClients: f.Clients.Move,
		InOrder: !r.AnyOrder && len(r.Deliver) > 0,
	})
	p.draft.Notes.AddFor(findings.TopicsStay, f.Skipped...)
	p.draft.Notes.AddFor(noteForeignTopics, f.Foreign...)
	p.draft.Notes.AddFor(noteKeptStays, f.Kept...)
	checkAccess(p)
	switch {
	case !f.IsReadable():
		anticipateGrants(p)
	case p.findTargets():
		p.decide()
	}
	p.finish()
	return p.result()
}

// Normalized returns a request with its lists sorted.
func Normalized(r returnapi.ReturnRequest) returnapi.ReturnRequest {
	for _, list := range []*[]string{&r.Topics, &r.Append, &r.Rebuild, &r.Renumber, &r.Deliver, &r.AllowExpiry, &r.Carry} {
		*list = slices.Compact(planrecord.Sorted(*list))
	}
	return r
}

func newPlanning(f *Facts, r returnapi.ReturnRequest, ret *meta.Return) *planning {
	return &planning{
		facts: f, request: r, draft: &Draft{Facts: f, Return: ret},
		shown: returnapi.ReturnPlan{Mirror: f.Mirror.Name, ClusterID: ret.ClusterID, Topics: []returnapi.ReturnTopicPlan{}},
	}
}

// decide takes the steps in the order of the return, so that each is checked against what the earlier ones leave.
func (p *planning) decide() {
	open, undecided := planHanging(p)
	planTopics(p)
	waitForTransactions(p, open, undecided)
	planTransactions(p)
	planGroups(p)
	waitForOffsets(p, open)
	planReplays(p)
	if p.draft.Open != nil { // the other steps would spend their time on guesses
		return
	}
	room := checkSizes(p)
	planGroupEffects(p)
	planElections(p)
	planClients(p)
	planShiftedClients(p)
	changed := planChanges(p, room)
	carried := planSecurity(p, changed)
	checkMirror(p, carried)
	planRenumberedClients(p)
	listDifferences(p)
	planDuration(p)
	if p.draft.Open == nil {
		planOutcome(p, changed.offsets, carried)
		p.draft.CheckAPIs()
	}
}

// finish completes the preview, and gives a plan without blockers its id.
func (p *planning) finish() {
	d, ret := p.draft, p.draft.Return
	warnOfRestoredState(p)
	if p.facts.Early {
		d.Notes.Add(noteEarly)
	}
	p.shown.Routine = d.Notes.MoveRoutineLast()
	p.shown.Settings = ret.Settings
	recordSteps(d)
	findings.RecordLeftBehind(ret, d.Notes.Gathered())
	if len(p.facts.Unselected) > 0 {
		findings.Record(ret, findings.Unselected)
	}
	if !d.IsBlocked() && !p.facts.Early {
		ret.Plan = withHanging(writeback.PlanID(ret), ret.Hanging)
		p.shown.Plan = ret.Plan
	}
}

func (p *planning) result() Result {
	blockers, others := p.draft.Ranked()
	p.shown.Blockers = note.Messages(blockers)
	p.shown.Message = append(p.shown.Message, note.Messages(others)...)
	p.shown.Findings = slices.Concat(blockers, others)
	inOrder := offerInOrder(p)
	return Result{
		Draft: p.draft, Request: p.request, InOrder: inOrder, Preview: p.shown,
		toCarry: p.toCarry, shouldDeliver: shouldDeliver(p), estimate: p.estimate, curable: findCurableAppends(p),
		halfRenumbered: p.halfRenumbered,
	}
}

// recordSteps keeps the preview's steps that the result repeats.
func recordSteps(d *Draft) {
	for _, n := range note.Arrange(d.Notes.Gathered()) {
		switch n.Code {
		case findings.Restart.Code, findings.RestartStalled.Code:
			findings.Record(d.Return, n)
		case noteStopConsumers.Code:
			findings.Record(d.Return, findings.Restart.About(n.Subjects...))
		case notePauseOperator.Code:
			if n.Severity.IsStep() {
				findings.Record(d.Return, findings.ResumeOperator)
			}
		}
	}
}

// Names returns the names of the selected topics.
func (f *Facts) Names() []string {
	names := make([]string, len(f.Topics))
	for i, t := range f.Topics {
		names[i] = t.Name
	}
	return names
}

// IsSource reports whether Kafka is the cluster that the mirror has copied.
func (f *Facts) IsSource() bool { return f.Kafka.ClusterID == f.Mirror.SourceClusterID }

func (f *Facts) followsAbort() bool {
	return f.Mirror.Last != nil && f.Mirror.Last.Phase == meta.ReturnAborted
}

// topic returns a planned topic, or nil.
func (p *planning) topic(name string) *topic {
	i, found := slices.BinarySearchFunc(p.topics, name, func(t *topic, name string) int { return strings.Compare(t.Name, name) })
	if !found {
		return nil
	}
	return p.topics[i]
}

func (p *planning) moves(group string) bool { return planrecord.Has(p.facts.Groups.Names, group) }

func (p *planning) carries(kind string) bool { return planrecord.Has(p.request.Carry, kind) }

// leave notes changes that the plan does not carry. A format describes them by their names.
func (p *planning) leave(format string, names ...string) {
	for _, name := range names {
		p.left = append(p.left, fmt.Sprintf(format, name))
		p.toCarry = append(p.toCarry, meta.CarryChanges)
	}
}

// state returns what Kafka has. It includes the share groups that do not move only if a log may get shorter.
func (p *planning) state() State {
	f := p.facts
	rebuilds := slices.ContainsFunc(p.request.Rebuild, func(name string) bool { return f.Kafka.Topics[name] != nil })
	mayShorten := rebuilds || len(f.Mirror.Truncated) > 0 || f.followsAbort() || len(f.Mirror.Earlier) > 0
	var question StateQuestion
	for _, name := range planrecord.Sorted(f.Groups.SharesAtKafka) {
		if mayShorten || p.moves(name) {
			question.Shares = append(question.Shares, name)
		}
	}
	return ask(p.draft, f.Known.States, question)
}
