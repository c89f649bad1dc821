// Package rewind sets consumer groups back before a failover promotes their partitions, as core/standby/setback
// decides. The leaders know how far each partition has been copied, and the nodes' histories have the earlier offsets.
package rewind

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/setback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/follow/copier"
	"tidemark/internal/mirror/follow/groupsync"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/status"
)

// partitionsPerInterval lengthens the time between the surveys of a large mirror. All nodes make their own.
const partitionsPerInterval = 3000

// Mirror is a mirror that runs on this node.
type Mirror struct {
	Copiers *copier.Set
	Groups  *groupsync.Syncer
	// Transactional lists the groups that commit offsets in transactions.
	Transactional func() []status.TransactionalGroup
	// SampledAt is when the source was last sampled with nothing beyond an offset, or -1. It outlasts a restart.
	SampledAt func(types.TopicPartition, types.Offset) types.Millis
	// TailTimes is what the watch of the source knows of a promoted partition.
	TailTimes func(meta.PartitionID) TailTimes
}

// Service has this node's knowledge of each mirror's progress, and takes part in the failovers of other nodes.
type Service struct {
	env      *host.Env
	peers    *peer.Router
	mirrorOf func(name string) *Mirror

	// advancing keeps a survey's result from replacing one that it does not include.
	advancing sync.Mutex

	mu    sync.Mutex
	known map[string]known // by mirror; guarded by mu
}

type known struct {
	generation string
	progress   setback.Progress
	// surveyed is when the newest of its surveys began.
	surveyed types.Millis
}

// New returns the service and registers its operations. mirrorOf returns nil for a mirror that does not run here.
func New(env *host.Env, peers *peer.Router, mirrorOf func(name string) *Mirror) *Service {
	s := &Service{env: env, peers: peers, mirrorOf: mirrorOf, known: map[string]known{}}
	opSurvey.Handle(peers, s.surveyHere)
	opLocal.Handle(peers, s.localHere)
	opRelease.Handle(peers, s.releaseHere)
	opRead.Handle(peers, s.readHere)
	opLower.Handle(peers, s.lowerHere)
	opPromotedEnd.Handle(peers, s.promotedEndHere)
	return s
}

// Track records a mirror's progress until its link closes, so that it outlasts the leaders that know it.
func (s *Service) Track(link *host.Link) {
	defer func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.known, link.Name)
	}()
	for s.awaitSurvey(link) {
		s.advance(link.Ctx, link.Name, link.Record(), surveyRequest{})
	}
}

// RecordProgress surveys the partitions that this node leads. Call it before the node stops, so that a later failover
// does not set groups back for records that were copied since the last survey.
func (s *Service) RecordProgress(ctx context.Context) {
	for e := range s.env.Node.Image().Mirrors() {
		if s.env.Past.IsOn(e.ID) && s.mirrorOf(e.ID) != nil {
			s.advance(ctx, e.ID, e.Record, surveyRequest{onlyHere: true})
		}
	}
}

func (s *Service) advance(ctx context.Context, mirror string, rec *meta.MirrorRecord, request surveyRequest) {
	if s.env.SetsNoGroupBack || rec.Want == meta.WantStopped {
		return
	}
	next := known{generation: s.env.StartOf(mirror), surveyed: s.env.Node.Now()}
	found := s.survey(ctx, mirror, request)
	s.advancing.Lock()
	defer s.advancing.Unlock()
	before := s.Progress(mirror)
	next.progress = setback.Advance(found.Survey, before)
	next.progress.NoTail = noTailTimes(s.env.Node.Image(), rec, found, before)
	s.mu.Lock()
	if last := s.known[mirror]; last.generation == next.generation {
		next.surveyed = min(max(next.surveyed, last.surveyed), s.env.Node.Now())
	}
	s.known[mirror] = next
	s.mu.Unlock()
	s.env.Past.SeeProgress(mirror, next.generation, next.progress, next.surveyed)
}

// awaitSurvey also returns after new offsets, so that a restart finds them in the history together with their progress.
func (s *Service) awaitSurvey(link *host.Link) bool {
	var endsRead <-chan struct{}
	if m := s.mirrorOf(link.Name); m != nil {
		endsRead = m.Groups.EndsRead()
	}
	_, err := clock.Wait(link.Ctx, time.Duration(s.interval())*time.Millisecond, endsRead)
	return err == nil
}

func (s *Service) interval() types.Millis {
	image, nodes := s.env.Node.Image(), 0
	for range image.Brokers() {
		nodes++
	}
	return s.env.Config.Mirror.HistoryIntervalMs * types.Millis(1+nodes*image.PartitionCount()/partitionsPerInterval)
}

// Progress returns the result of this node's last survey, also if that was before it started.
func (s *Service) Progress(mirror string) setback.Progress {
	s.mu.Lock()
	last, exists := s.known[mirror]
	s.mu.Unlock()
	if generation := s.env.StartOf(mirror); !exists || last.generation != generation {
		last.progress = s.env.Past.LastProgress(mirror, generation)
	}
	if max(last.progress.Copied, last.progress.ReadAt) > s.env.Node.Now() { // the clock has been set back
		return setback.Progress{}
	}
	return last.progress
}

// Scope is what a failover promotes.
type Scope struct {
	Mirror string
	// Topics is empty for the whole mirror. All mirrored partitions and offsets count nevertheless, because an
	// application's input and output can fail over separately.
	Topics []string
	// Ends has a consistent point, by topic and number. It also truncates what is copied after it was found.
	Ends map[string]map[int32]types.Offset
	// Transactional are the groups whose offsets the point sets.
	Transactional []string
	// GroupsAhead is the operator's choice, and Flags are the others that a command for this failover needs.
	GroupsAhead status.GroupsAhead
	Flags       []string
	// Cutover is set if the failover takes topics back to a return's cutover.
	Cutover setback.Cutover
}

func (scope Scope) chosen(d setback.Decision) setback.Setback {
	if d.NeedsChoice() && scope.GroupsAhead == status.GroupsSkip {
		return d.Brief
	}
	return d.Safe
}

func (scope Scope) lacksChoice(d setback.Decision) bool {
	return d.NeedsChoice() && scope.GroupsAhead == ""
}

// Preview reports what Apply would do now.
func (s *Service) Preview(ctx context.Context, scope Scope) []note.Note {
	d, _ := s.decide(ctx, scope, false)
	if scope.lacksChoice(d) {
		return choiceFindings(scope, d)
	}
	return findings(scope, d, nil, false)
}

// Check fails if Apply would.
func (s *Service) Check(ctx context.Context, scope Scope) error {
	if scope.GroupsAhead != "" {
		return nil
	}
	if d, _ := s.decide(ctx, scope, false); d.NeedsChoice() {
		return status.GroupsAheadError{Findings: choiceFindings(scope, d)}
	}
	return nil
}

// Apply sets the groups back, and reports that and what it could not do. If the operator has yet to choose, it changes
// nothing and returns a status.GroupsAheadError.
func (s *Service) Apply(ctx context.Context, scope Scope) ([]note.Note, error) {
	d, unlisted := s.decide(ctx, scope, true)
	if scope.lacksChoice(d) {
		askWithin(ctx, surveyLimit, func(ctx context.Context) ([]peer.None, error) { // a hold also expires
			return opRelease.Everywhere(ctx, s.peers, scope.Mirror, scope.Topics)
		})
		return nil, status.GroupsAheadError{Findings: choiceFindings(scope, d)}
	}
	failed := s.lowerAll(ctx, scope, scope.chosen(d).Changes)
	return append(findings(scope, d, failed, true), s.unlistedFindings(unlisted)...), nil
}

// decideAttempts bounds how often a failover asks all nodes, because the response of a running one was lost.
const decideAttempts = 3

// decide asks the nodes. With hold, they stop copying offsets, and the error says whose groups the decision may not cover.
func (s *Service) decide(ctx context.Context, scope Scope, hold bool) (setback.Decision, error) {
	responded := map[types.BrokerID]bool{}
	for attempt := 1; ; attempt++ {
		d, unlisted, missed := s.decideOnce(ctx, scope, hold, attempt == 1, responded)
		if missed == nil || !hold || attempt == decideAttempts {
			return d, cmp.Or(unlisted, missed)
		}
	}
}

// decideOnce returns the error of awaitLocal as unlisted. missed is set if a node has responded to only some of the requests,
// or with needsAll to none. It may be the only one that has read the newest offsets. responded collects the nodes over all attempts.
func (s *Service) decideOnce(
	ctx context.Context, scope Scope, hold, needsAll bool, responded map[types.BrokerID]bool,
) (_ setback.Decision, unlisted, missed error) {
	e, exists := s.env.Node.Image().Mirror(scope.Mirror)
	if !exists || e.Record.Want == meta.WantStopped || s.env.SetsNoGroupBack {
		return setback.Decision{}, nil, nil
	}
	if !s.promotesMirrored(scope) {
		var d setback.Decision
		scope.Cutover.AddUnknown(&d)
		return d, nil, nil
	}
	found := s.survey(ctx, scope.Mirror, surveyRequest{Failover: true, Ends: scope.Ends, Hold: hold, Topics: scope.Topics})
	plan, siblings := found.Plan(found.earlier...), s.surveySiblings(ctx, e.Record, scope.Mirror)
	for _, other := range siblings {
		theirs := other.planSince(plan.ReadAt)
		plan.Old, plan.Recent = append(plan.Old, theirs.Old...), append(plan.Recent, theirs.Recent...)
	}
	s.considerPromoted(&plan, e.Record, found)
	s.considerCutovers(&plan, e.Record, scope, found)
	plan = mutate(plan, s.env.Rules, found.FetchDelay)
	var local []setback.Local
	var required []types.BrokerID
	switch {
	case s.env.Rules.TrustsLocalOffsets:
	case hold:
		local, required, unlisted = s.awaitLocal(ctx, scope)
	default:
		local = s.previewLocal(ctx, scope, found)
	}
	evidence, missed := s.gather(ctx, scope, plan, found, local)
	for id := range found.clocks {
		responded[id] = true
	}
	required = append(required, slices.Sorted(maps.Keys(responded))...)
	if needsAll {
		for b := range s.env.Node.Image().Brokers() {
			required = append(required, b.ID)
		}
	}
	if unlisted == nil {
		missed = cmp.Or(missed, found.require(required))
		for _, other := range siblings {
			missed = cmp.Or(missed, other.require(required))
		}
	}
	evidence.Cutover = scope.Cutover
	d := plan.Decide(evidence)
	s.narrow(scope, &d.Safe)
	s.narrow(scope, &d.Brief)
	scope.Cutover.AddUnknown(&d)
	for _, other := range siblings {
		theirs, err := s.decideSibling(ctx, scope, found, other)
		missed = cmp.Or(missed, err)
		d.Safe.Add(theirs.Safe)
		d.Brief.Add(theirs.Brief)
	}
	return d, unlisted, missed
}

// narrow leaves the offsets on other topics to their own failover, unless a stale partition is promoted now.
func (s *Service) narrow(scope Scope, back *setback.Setback) {
	if !slices.ContainsFunc(back.Causes, func(p setback.Stale) bool { return s.promotes(scope, p.TopicPartition) }) {
		back.Changes = slices.DeleteFunc(back.Changes, func(c setback.Change) bool { return !s.promotes(scope, c.TopicPartition) })
	}
}

func (s *Service) promotes(scope Scope, tp types.TopicPartition) bool {
	return host.Selects(scope.Topics, tp.Topic) && s.mirrorName(tp) == scope.Mirror
}

// mirrorName returns the mirror that copies a partition, or "".
func (s *Service) mirrorName(tp types.TopicPartition) string {
	if _, rec := host.PartitionByName(s.env.Node.Image(), tp); rec != nil && rec.IsMirror() {
		return rec.Mirror.Name
	}
	return ""
}

// mutate applies the simulator's mutations, each of which overlooks some stale partitions.
func mutate(plan setback.Plan, rules host.Rules, fetchDelay types.Millis) setback.Plan {
	if rules.TrustsOffsets || rules.IgnoresLongLags {
		plan.Old = nil
	}
	plan.Recent = slices.DeleteFunc(plan.Recent, func(p setback.Stale) bool {
		return rules.TrustsOffsets || rules.TrustsSilence && p.Copied+fetchDelay >= plan.ReadAt
	})
	return plan
}

// askWithin returns the results that arrive in time. A timeout would close a connection that other requests share.
func askWithin[Out any](ctx context.Context, limit time.Duration, ask func(context.Context) ([]Out, error)) (results []Out) {
	clock.Within(ctx, limit, func(ctx context.Context) {
		results, _ = ask(ctx) // the callers do without a node that fails
	})
	return results
}
