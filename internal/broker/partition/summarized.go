package partition

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/broker/partition/hosted"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/timeline"
	"tidemark/internal/storage/log"
)

// longestSuspension resumes the start if a failover stalls, for example because it needs an election after all.
const longestSuspension = 10 * time.Second

// Summarized is a backlog whose logs all have a summary, so that a failover can begin before they are opened
// and have leaders. It implements host.Backlog.
//
// A log is opened only after its election. A failover thus finds either its summary or its leader.
type Summarized struct {
	env    *environment
	logs   atomic.Pointer[map[meta.PartitionID]summarizedLog] // nil once all are open
	rounds []electionRound

	suspended, resumed signal
	elected            chan struct{}
	electionErr        error // set before elected is closed
}

type summarizedLog struct {
	partition *Partition
	summary   log.Summary
	timelines timeline.List // those that the log has applied
	elected   <-chan struct{}
}

// electionRound is the partitions of one metadata transaction.
type electionRound struct {
	ids  []meta.PartitionID
	done chan struct{}
}

// signal is a channel that may be closed more than once.
type signal struct {
	once   sync.Once
	raised chan struct{}
}

func (s *signal) raise() { s.once.Do(func() { close(s.raised) }) }

func (s *signal) isRaised() bool {
	select {
	case <-s.raised:
		return true
	default:
		return false
	}
}

// chooseSummarized narrows the partitions that could be deferred to those with a summary. It returns nil and
// all of them if opening the others first would gain little, or would keep the node's own clients waiting.
func (set *Set) chooseSummarized(image *meta.Image, quiet []*Partition, writable bool) (*Summarized, []*Partition) {
	if !set.failsOverEarly || !set.isOnlyNode(image) {
		return nil, quiet
	}
	logs := make(map[meta.PartitionID]summarizedLog, len(quiet))
	var chosen []*Partition
	for _, p := range quiet {
		if l, ok := p.findSummary(image); ok {
			logs[p.partitionID()] = l
			chosen = append(chosen, p)
		}
	}
	others := len(quiet) - len(chosen)
	if others > len(chosen) || writable && others > set.openFirst {
		return nil, quiet
	}
	s := &Summarized{env: set.env, elected: make(chan struct{})}
	s.suspended.raised, s.resumed.raised = make(chan struct{}), make(chan struct{})
	for chunk := range slices.Chunk(chosen, set.openFirst) {
		round := electionRound{done: make(chan struct{})}
		for _, p := range chunk {
			id := p.partitionID()
			l := logs[id]
			l.elected = round.done
			logs[id] = l
			round.ids = append(round.ids, id)
		}
		s.rounds = append(s.rounds, round)
	}
	s.logs.Store(&logs)
	return s, chosen
}

// isOnlyNode reports whether a failover needs no other broker, whose requests a starting node rejects.
func (set *Set) isOnlyNode(image *meta.Image) bool {
	for b := range image.Brokers() {
		if b.ID != set.env.nodeID {
			return false
		}
	}
	for p := range image.Partitions() {
		if p.Record == nil || len(p.Record.Replicas) != 1 || p.Record.Replicas[0] != set.env.nodeID {
			return false
		}
	}
	return true
}

func (p *Partition) partitionID() meta.PartitionID {
	return meta.PartitionID{Topic: p.id, Number: p.tp.Partition}
}

// findSummary succeeds if the log is unchanged and owes no truncation (R19).
func (p *Partition) findSummary(image *meta.Image) (summarizedLog, bool) {
	summary, unchanged := p.dir.Summary(p.partitionID(), p.tp)
	if !unchanged || p.preread == nil {
		return summarizedLog{}, false
	}
	rec, _ := image.Partition(p.id, p.tp.Partition)
	applied, err := timeline.ParseCheckpoint(p.preread.Timelines)
	if err != nil || applied.LeaderEpoch > rec.LeaderEpoch {
		return summarizedLog{}, false
	}
	l := summarizedLog{partition: p, summary: summary, timelines: applied.List}
	return l, l.isPromotable(rec)
}

// isPromotable reports whether the log could be promoted as it is, once it has been opened and elected.
func (l summarizedLog) isPromotable(rec *meta.PartitionRecord) bool {
	if !wantsSummary(rec) || rec.Restored || rec.Mirror.State == meta.MirrorStarting {
		return false
	}
	return rec.Leader == l.partition.env.nodeID && len(rec.Timelines) > 0 && l.timelines.Equal(rec.Timelines)
}

func (s *Summarized) lookup(id meta.PartitionID) (l summarizedLog, ok bool) {
	if logs := s.logs.Load(); logs != nil {
		l, ok = (*logs)[id]
	}
	return l, ok
}

// Len counts the logs. It may be called until EndBacklog.
func (s *Summarized) Len() int { return len(*s.logs.Load()) }

// IsActive implements host.Backlog.
func (s *Summarized) IsActive() bool { return s.logs.Load() != nil }

// Summary implements host.Backlog.
func (s *Summarized) Summary(id meta.PartitionID) (hosted.LogSummary, bool) {
	l, ok := s.lookup(id)
	if !ok || !l.partition.isDeferred() || l.partition.dir.Failure() != nil {
		return hosted.LogSummary{}, false
	}
	rec, _ := s.env.image().Partition(id.Topic, id.Number)
	if !l.isPromotable(rec) {
		return hosted.LogSummary{}, false
	}
	return hosted.LogSummary{Summary: l.summary, StartID: rec.Mirror.StartID}, true
}

// Suspend implements host.Backlog.
func (s *Summarized) Suspend() { s.suspended.raise() }

// Suspended implements host.Backlog.
func (s *Summarized) Suspended() <-chan struct{} { return s.suspended.raised }

// Resume implements host.Backlog.
func (s *Summarized) Resume() { s.resumed.raise() }

// AwaitLeaders implements host.Backlog.
func (s *Summarized) AwaitLeaders(ctx context.Context) error {
	s.Resume()
	if _, err := clock.Wait(ctx, clock.Forever, s.elected); err != nil {
		return err
	}
	return s.electionErr
}

func (s *Summarized) awaitResumed(ctx context.Context) {
	if s.suspended.isRaised() {
		_, _ = clock.Wait(ctx, longestSuspension, s.resumed.raised) // the election fails if ctx has ended
		s.Resume()
	}
}

// Elect calls some for each round of elections, and then rest for those that were contended.
func (s *Summarized) Elect(
	ctx context.Context, some func(context.Context, []meta.PartitionID) error, rest func(context.Context) error,
) error {
	defer close(s.elected)
	for _, round := range s.rounds {
		s.awaitResumed(ctx)
		s.electionErr = some(ctx, round.ids)
		if s.electionErr != nil {
			return s.electionErr
		}
		close(round.done)
	}
	s.rounds = nil
	s.electionErr = rest(ctx)
	return s.electionErr
}

// awaitTurn returns when a partition's log may be opened. After a failover that is when all elections are over,
// which leaves the applications a share of the CPU. s may be nil.
func (s *Summarized) awaitTurn(ctx context.Context, p *Partition) {
	if s == nil {
		return
	}
	l, _ := s.lookup(p.partitionID())
	_, _ = clock.WaitAny(ctx, clock.Forever, l.elected, s.elected) // the caller looks at ctx
	if s.suspended.isRaised() {
		_, _ = clock.Wait(ctx, clock.Forever, s.elected)
	}
}
