// Package returnplan decides what a return to Kafka does. Plan is a function of the facts about both clusters, the
// operator's request and a Way. Package kafkareturn/planning gathers the facts. See docs/internals/return.md.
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
	"tidemark/internal/core/types"
)

// Way plans how the records get to Kafka. One value serves one call of Plan, which calls the methods in this order.
type Way interface {
	// Question says how a topic is to be surveyed.
	Question(p *Planning, topic string) TargetQuestion
	// Place gives a topic its mode, and says at which offsets each partition's records arrive. A topic that is being
	// copied continues, and only its new partitions are placed.
	Place(t *TopicDraft)
	// Adapt plans that topic's settings, unless its target has a failure, and explains what becomes of it.
	Adapt(t *TopicDraft, f writeback.Forecast)
	// Prepare plans what the copy needs of Kafka as a whole.
	Prepare(p *Planning)
	// Finish says what the copy means for applications, and estimates its time. An endless one never catches up.
	Finish(p *Planning) (ms types.Millis, endless bool)
}

// Result is a plan with its preview.
type Result struct {
	// Draft's plan lacks its id, and what it needs to connect to Kafka.
	*Draft
	// Request is the one that was planned, with its lists sorted.
	Request returnapi.ReturnRequest
	// InOrder is the request of Preview.PlanInOrder, if there is one.
	InOrder returnapi.ReturnRequest
	// Way is the one that was planned.
	Way Way
	// Preview lacks the commands that grant Permissions.
	Preview returnapi.ReturnPlan

	// toCarry has the kinds of changes that the plan leaves out.
	toCarry       []string
	shouldDeliver bool
}

// Planning is what the steps of one call share. They add to the draft and the preview, and pass on all else explicitly.
type Planning struct {
	Facts   *Facts
	Request returnapi.ReturnRequest
	Draft   *Draft
	Shown   returnapi.ReturnPlan
	// Topics are in the order of the facts, once they have been surveyed.
	Topics []*TopicDraft
	// tails has an element for each of them, once their replays are planned.
	tails []*tail
	// left names the changes that the plan does not carry, and toCarry the kinds with which it would.
	left, toCarry []string
	way           Way
}

// Plan plans a return. It does not change the facts.
func Plan(f *Facts, r returnapi.ReturnRequest, way Way) Result {
	r = Normalized(r)
	p := newPlanning(f, r, &meta.Return{
		Phase: meta.ReturnSaving, ClusterID: f.Kafka.ClusterID, Accepted: r.Accept, Carry: r.Carry, Undo: meta.UndoPossible,
		CopyOnly: r.CopyOnly || r.Follow, TimeoutMs: cmp.Or(r.TimeoutMs, planrecord.DefaultTimeout), MoveClients: f.Clients.Move,
		InOrder: !r.AnyOrder && len(r.Deliver) > 0, Guest: r.Guest, IsFollower: r.Follow,
	})
	p.way = way
	p.Draft.Notes.AddFor(findings.TopicsStay, f.Skipped...)
	p.Draft.Notes.AddFor(noteForeignTopics, f.Foreign...)
	p.Draft.Notes.AddFor(noteKeptStays, f.Kept...)
	checkAccess(p)
	switch {
	case !f.IsReadable():
		anticipateGrants(p)
	case f.hasLeftGuest():
		blockLeftGuest(p)
	case !p.findTargets():
	case f.Running != nil:
		p.amend()
	default:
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

func newPlanning(f *Facts, r returnapi.ReturnRequest, ret *meta.Return) *Planning {
	return &Planning{
		Facts: f, Request: r, Draft: &Draft{Facts: f, Return: ret},
		Shown: returnapi.ReturnPlan{
			Mirror: f.Mirror.Name, ClusterID: ret.ClusterID, Guest: ret.Guest, Topics: []returnapi.ReturnTopicPlan{},
		},
	}
}

// decide takes the steps in the order of the return, so that each is checked against what the earlier ones leave.
func (p *Planning) decide() {
	open, undecided := planHanging(p)
	planTopics(p)
	waitForTransactions(p, open, undecided)
	p.way.Prepare(p)
	warnOfTwoPhase(p)
	planGroups(p)
	waitForOffsets(p, open)
	planReplays(p)
	if p.Draft.Open != nil { // the other steps would spend their time on guesses
		return
	}
	room := checkSizes(p)
	planGroupEffects(p)
	planClients(p)
	checkCompatibility(p)
	changed := planChanges(p, room)
	carried := planSecurity(p, changed)
	checkMirror(p, carried)
	listDifferences(p)
	ms, endless := p.way.Finish(p)
	if p.Draft.Open == nil {
		planOutcome(p, changed.offsets, carried, ms, endless)
		p.Draft.CheckAPIs()
	}
}

// finish completes the preview, and gives a plan without blockers its id.
func (p *Planning) finish() {
	d, ret := p.Draft, p.Draft.Return
	noteExpiredTails(p)
	isPremature := p.Facts.Early && !ret.IsFollower
	if isPremature {
		d.Notes.Add(noteEarly)
	}
	p.Shown.Routine = d.Notes.MoveRoutineLast()
	p.Shown.Settings = ret.Settings
	recordSteps(d)
	findings.RecordLeftBehind(ret, d.Notes.Gathered())
	if len(p.Facts.Unselected) > 0 {
		findings.Record(ret, findings.Unselected)
	}
	if !d.IsBlocked() && !isPremature {
		ret.Plan = withHanging(writeback.PlanID(ret), ret.Hanging)
		p.Shown.Plan = ret.Plan
	}
}

func (p *Planning) result() Result {
	blockers, others := p.Draft.Ranked()
	p.Shown.Blockers = note.Messages(blockers)
	p.Shown.Message = append(p.Shown.Message, note.Messages(others)...)
	p.Shown.Findings = slices.Concat(blockers, others)
	inOrder := offerInOrder(p)
	return Result{
		Draft: p.Draft, Request: p.Request, InOrder: inOrder, Preview: p.Shown,
		toCarry: p.toCarry, shouldDeliver: shouldDeliver(p), Way: p.way,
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
		case NotePauseOperator.Code:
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

// TopicDraft returns a planned topic, or nil.
func (p *Planning) TopicDraft(name string) *TopicDraft {
	i, found := slices.BinarySearchFunc(p.Topics, name, func(t *TopicDraft, name string) int { return strings.Compare(t.Name, name) })
	if !found {
		return nil
	}
	return p.Topics[i]
}

func (p *Planning) moves(group string) bool { return planrecord.Has(p.Facts.Groups.Names, group) }

func (p *Planning) carries(kind string) bool { return planrecord.Has(p.Request.Carry, kind) }

// leave notes changes that the plan does not carry. A format describes them by their names.
func (p *Planning) leave(format string, names ...string) {
	for _, name := range names {
		p.left = append(p.left, fmt.Sprintf(format, name))
		p.toCarry = append(p.toCarry, meta.CarryChanges)
	}
}

// state returns what Kafka has. It includes the share groups that do not move only if a log may get shorter.
func (p *Planning) state() State {
	f := p.Facts
	rebuilds := slices.ContainsFunc(p.Request.Rebuild, func(name string) bool { return f.Kafka.Topics[name] != nil })
	mayShorten := rebuilds || p.Draft.way().Truncates || len(f.Mirror.Truncated) > 0 || f.followsAbort() || len(f.Mirror.Earlier) > 0
	var question StateQuestion
	for _, name := range planrecord.Sorted(f.Groups.SharesAtKafka) {
		if mayShorten || p.moves(name) {
			question.Shares = append(question.Shares, name)
		}
	}
	return Ask(p.Draft, f.Known.States, question)
}
