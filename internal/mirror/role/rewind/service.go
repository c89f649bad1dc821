// Package rewind sets consumer groups back before a failover promotes their partitions, as core/standby/setback
// decides. The leaders know how far each partition has been copied, and the nodes' histories have the earlier offsets.
package rewind

import (
	"context"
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
}

// Service has this node's knowledge of each mirror's progress, and takes part in the failovers of other nodes.
type Service struct {
	env      *host.Env
	peers    *peer.Router
	mirrorOf func(name string) *Mirror

	mu    sync.Mutex
	known map[string]known // by mirror; guarded by mu
}

type known struct {
	generation string
	progress   setback.Progress
}

// New returns the service and registers its operations. mirrorOf returns nil for a mirror that does not run here.
func New(env *host.Env, peers *peer.Router, mirrorOf func(name string) *Mirror) *Service {
	s := &Service{env: env, peers: peers, mirrorOf: mirrorOf, known: map[string]known{}}
	opSurvey.Handle(peers, s.surveyHere)
	opRead.Handle(peers, s.readHere)
	opLower.Handle(peers, s.lowerHere)
	return s
}

func (s *Service) isEnabled() bool {
	return s.env.Past != nil
}

// Track records a mirror's progress until its link closes, so that it outlasts the leaders that know it.
func (s *Service) Track(link *host.Link) {
	defer func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.known, link.Name)
	}()
	for host.Sleep(link.Ctx, time.Duration(s.interval())*time.Millisecond) {
		generation := s.env.StartOf(link.Name)
		if !s.isEnabled() || link.Record().Want == meta.WantStopped {
			continue
		}
		found := s.survey(link.Ctx, link.Name, surveyRequest{})
		progress := setback.Advance(found.Survey, s.Progress(link.Name))
		s.mu.Lock()
		s.known[link.Name] = known{generation, progress}
		s.mu.Unlock()
		s.env.Past.SeeProgress(link.Name, generation, progress)
	}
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
}

// Preview reports what Apply would do now.
func (s *Service) Preview(ctx context.Context, scope Scope) []note.Note {
	return findings(scope, s.decide(ctx, scope, false), outcome{}, false)
}

// Apply sets the groups back, and reports that and what it could not do. It never makes a failover fail.
func (s *Service) Apply(ctx context.Context, scope Scope) []note.Note {
	if s.env.Rules.TrustsOffsets {
		return nil
	}
	d := s.decide(ctx, scope, true)
	return findings(scope, d, s.lower(ctx, scope, d), true)
}

// decide asks the nodes. With hold, they stop copying offsets if any may have to go back.
func (s *Service) decide(ctx context.Context, scope Scope, hold bool) setback.Decision {
	e, exists := s.env.Node.Image().Mirror(scope.Mirror)
	if !exists || e.Record.Want == meta.WantStopped || !s.isEnabled() {
		return setback.Decision{}
	}
	if len(s.env.UnpromotedOf(scope.Mirror, scope.Topics)) == 0 {
		return setback.Decision{}
	}
	found := s.survey(ctx, scope.Mirror, surveyRequest{Failover: true, Ends: scope.Ends})
	plan := setback.Advance(found.Survey, found.earlier...).Plan()
	if plan.IsEmpty() {
		return setback.Decision{}
	}
	request := readRequest{Topics: scope.Topics, Queries: plan.Queries()}
	request.Hold = hold && len(request.Queries) > 0
	evidence := setback.Evidence{
		Readings: make([][]setback.Reading, len(request.Queries)), Logs: found.logs, Transactional: map[string]bool{},
	}
	transactional := slices.Clone(scope.Transactional)
	for _, r := range s.read(ctx, scope.Mirror, request, found.clocks) {
		for i, reading := range r.Readings {
			evidence.Readings[i] = append(evidence.Readings[i], reading)
		}
		evidence.Groups, transactional = append(evidence.Groups, r.Groups...), append(transactional, r.Transactional...)
	}
	slices.Sort(evidence.Groups)
	evidence.Groups = slices.Compact(evidence.Groups)
	for _, name := range transactional {
		evidence.Transactional[name] = true
	}
	return plan.Decide(evidence)
}

// askWithin returns the results that arrive in time. A timeout would close a connection that other requests share.
func askWithin[Out any](ctx context.Context, limit time.Duration, ask func(context.Context) ([]Out, error)) (results []Out) {
	clock.Within(ctx, limit, func(ctx context.Context) {
		results, _ = ask(ctx) // the callers do without a node that fails
	})
	return results
}
