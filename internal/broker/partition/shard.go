package partition

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"tidemark/internal/base/assert"
	"tidemark/internal/base/clock"
	"tidemark/internal/core/types"
)

// errStopped is what events get that come after their shard was stopped.
var errStopped = errors.New("the broker is shutting down")

const (
	// queueEvents bounds each kind of a partition's queued events. At the limit, the sender waits.
	queueEvents = 256
	// slowRound is how long one partition may keep the others of its shard waiting.
	slowRound = 50 * time.Millisecond
	// slowRoundsMax bounds the rounds that a shard has stopped waiting for, each of which may block a thread.
	slowRoundsMax = 3
)

// event is work for the owner of one partition: an append, or a function.
type event struct {
	p  *Partition // nil for the marker of afterQueued
	op *appendOp
	f  func()
	// fromNode is set by tasks that serve all partitions, such as the one that applies metadata.
	fromNode bool
	// slot is the semaphore that the event holds while it is queued.
	slot chan struct{}
}

// queueSlots are the semaphores of one partition's queue. There are two, so that the clients of a slow partition
// cannot make the whole node wait.
type queueSlots struct{ node, others chan struct{} }

func newQueueSlots() queueSlots {
	return queueSlots{make(chan struct{}, queueEvents), make(chan struct{}, queueEvents)}
}

// shard is an event loop for many partitions. The events of one partition run one at a time, in the order of arrival.
// Queues are by name, so that also holds for a deleted partition and its successor.
//
// The partitions take turns. A round runs what one of them has queued, and then starts one sync for all its appends
// (log.flush.acks). A slow round, such as a truncation, a recovery or a repair, keeps its goroutine, and
// the shard continues with the other partitions on a new one.
type shard struct {
	index int
	stop  chan struct{} // closed: take no new events
	done  chan struct{} // closed: all events have run, and the goroutines have ended
	once  sync.Once
	log   *slog.Logger

	mu   sync.Mutex // guards the following, and the closing of stop
	wake sync.Cond
	// queues has an entry for each partition that is in ready or in a round.
	queues map[types.TopicPartition][]event
	ready  []types.TopicPartition
	// Rounds are numbered from 1. ready waits for the current one, and timer runs for the timed one. 0 is none.
	rounds, current, timed uint64
	timer                  *time.Timer
	slow                   int // rounds that still run, but are no longer current
	loops                  int // goroutines in run

	inline bool // no goroutine: what is sent runs at once (Inline), or when it is its turn:
	// turns, if not nil, has f run soon (Options.Turns); queued waits for it.
	turns  func(f func())
	queued []event
}

func newShard(l *slog.Logger) *shard {
	s := &shard{stop: make(chan struct{}), done: make(chan struct{}), log: l, queues: map[types.TopicPartition][]event{}, loops: 1}
	s.wake.L = &s.mu
	s.timer = time.AfterFunc(slowRound, s.bypassSlowRound)
	s.timer.Stop()
	go s.run()
	return s
}

// newInlineShard makes a shard that runs what is sent to it on the sender's goroutine.
func newInlineShard(l *slog.Logger) *shard {
	return &shard{inline: true, stop: make(chan struct{}), done: make(chan struct{}), log: l}
}

func (s *shard) isStopped() bool {
	return clock.IsClosed(s.stop)
}

// send queues an event, waiting for room. After an error the event will never run.
func (s *shard) send(ctx context.Context, e event) error {
	switch {
	case s.isStopped():
		return errStopped
	case s.turns != nil:
		s.queued = append(s.queued, e)
		if len(s.queued) == 1 {
			s.turns(s.turn)
		}
		return nil
	case s.inline:
		s.round(e)
		return nil
	}
	e.slot = e.p.slots.others
	if e.fromNode {
		e.slot = e.p.slots.node
	}
	select {
	case e.slot <- struct{}{}:
		return s.enqueue(e)
	case <-s.stop:
		return errStopped
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (s *shard) enqueue(e event) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.isStopped() {
		return errStopped
	}
	queue, isActive := s.queues[e.p.tp]
	s.queues[e.p.tp] = append(queue, e)
	if !isActive {
		s.ready = append(s.ready, e.p.tp)
		s.schedule()
	}
	return nil
}

// sendOrRun is send, but runs the event on the caller's goroutine if nothing is ahead of it, which saves two
// changes of goroutine. The caller holds no lock that an event takes, and can afford to wait for the disk.
func (s *shard) sendOrRun(ctx context.Context, e event) error {
	if s.inline {
		return s.send(ctx, e)
	}
	s.mu.Lock()
	if _, isActive := s.queues[e.p.tp]; isActive || s.current != 0 || len(s.ready) > 0 || s.isStopped() {
		s.mu.Unlock()
		return s.send(ctx, e)
	}
	s.runRound(e.p.tp, e)
	s.mu.Unlock()
	return nil
}

// afterQueued returns a channel that is closed when all events that have been sent so far have run.
func (s *shard) afterQueued(ctx context.Context) (<-chan struct{}, error) {
	done := make(chan struct{})
	var left atomic.Int64
	left.Store(1)
	marker := event{f: func() {
		n := left.Add(-1)
		if n == 0 {
			close(done)
		}
	}}
	if s.inline {
		return done, s.send(ctx, marker)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.isStopped() {
		return nil, errStopped
	}
	for tp, queue := range s.queues {
		left.Add(1)
		s.queues[tp] = append(queue, marker)
	}
	marker.f()
	return done, nil
}

// turn runs the first of what was queued, as a round of its own.
func (s *shard) turn() {
	if len(s.queued) == 0 {
		return
	}
	e := s.queued[0]
	s.queued = s.queued[1:]
	if len(s.queued) > 0 {
		s.turns(s.turn)
	}
	s.round(e)
}

// close stops the shard once what is queued has run, and waits for it.
func (s *shard) close() {
	s.once.Do(func() {
		s.mu.Lock()
		close(s.stop)
		s.mu.Unlock()
		s.wake.Broadcast()
		if s.inline {
			for len(s.queued) > 0 {
				s.turn()
			}
			close(s.done)
		}
	})
	<-s.done
}

// run starts rounds until the shard has stopped and is empty, or has a goroutine too many after a slow round.
func (s *shard) run() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.loops <= 1+s.slow && (len(s.queues) > 0 || !s.isStopped()) {
		if s.current != 0 || len(s.ready) == 0 {
			s.wake.Wait()
			continue
		}
		tp := s.ready[0]
		s.ready = s.ready[1:]
		s.runRound(tp, s.queues[tp]...)
	}
	s.loops--
	if s.loops == 0 {
		close(s.done)
	}
}

// runRound is called with mu held, and releases it while the events run.
func (s *shard) runRound(tp types.TopicPartition, events ...event) {
	s.rounds++
	number := s.rounds
	s.current = number
	s.queues[tp] = nil
	s.schedule()

	s.mu.Unlock()
	s.round(events...)
	s.mu.Lock()

	if s.timed == number {
		s.timer.Stop()
		s.timed = 0
	}
	if s.current == number {
		s.current = 0
	} else {
		s.slow--
	}
	if len(s.queues[tp]) > 0 {
		s.ready = append(s.ready, tp)
	} else {
		delete(s.queues, tp)
	}
	s.schedule()
}

// schedule wakes the goroutines if they have work, or starts the timer if that work has to wait. The caller holds mu.
func (s *shard) schedule() {
	switch {
	case s.current == 0 && (len(s.ready) > 0 || s.isStopped()):
		s.wake.Broadcast()
	case len(s.ready) > 0 && s.timed == 0 && s.slow < slowRoundsMax:
		s.timed = s.current
		s.timer.Reset(slowRound)
	}
}

// bypassSlowRound lets the next round start while the current one still runs.
func (s *shard) bypassSlowRound() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.timed == 0 {
		return
	}
	s.current, s.timed = 0, 0
	s.slow++
	if s.loops <= s.slow {
		s.loops++
		go s.run()
	}
	s.schedule()
}

// wait waits until ch can be received from (true), d has passed (false), ctx has
// ended (its error), or the shard has stopped without making ch ready (errStopped).
func (s *shard) wait(ctx context.Context, d time.Duration, ch <-chan struct{}) (bool, error) {
	if clock.Of(ctx) != nil {
		return clock.Wait(ctx, d, ch)
	}
	select {
	case <-ch: // it has run on this goroutine, mostly
		return true, nil
	default:
	}
	if n, err := clock.WaitAny(ctx, d, ch, s.done); err != nil || n <= 0 {
		return n == 0, err
	}
	select {
	case <-ch:
		return true, nil
	default:
		return false, errStopped
	}
}

// round runs events, and then their group commit.
func (s *shard) round(events ...event) {
	for _, e := range events {
		if e.slot != nil {
			<-e.slot
		}
		s.handle(e)
	}
	for _, e := range events {
		if e.p != nil && e.p.commitDue {
			s.guard(e.p, e.p.groupCommit)
		}
	}
}

func (s *shard) handle(e event) {
	s.guard(e.p, func() {
		if e.op != nil {
			e.p.runAppend(e.op)
			return
		}
		if e.p != nil {
			e.p.openIfDeferred()
		}
		e.f()
	})
}

// guard runs f and takes the partition offline if it panics.
func (s *shard) guard(p *Partition, f func()) {
	if s.inline {
		f()
		return
	}
	defer func() {
		r := recover()
		if r == nil {
			return
		}
		err, ok := r.(error)
		if !ok {
			err = fmt.Errorf("%v", r)
		}
		var broken *assert.Error
		if !errors.As(err, &broken) {
			err = fmt.Errorf("panic: %w", err)
		}
		s.log.Error("partition goes offline", "partition", p.tp.String(), "err", err, "stack", string(debug.Stack()))
		p.goOffline(err)
	}()
	f()
}
