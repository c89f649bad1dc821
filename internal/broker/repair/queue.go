package repair

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/base/probe"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/log"
)

var (
	probeEqual    = probe.New("repair: an unchecked log equals its upstream")
	probeRepaired = probe.New("repair: an unchecked log is replaced")
)

const (
	// pollInterval is how often a log that is still catching up is examined.
	pollInterval = 100 * time.Millisecond
	backoffMax   = 10 * time.Second
	// retryFactor makes the pause after a failed attempt grow with the work that it wasted.
	retryFactor = 4
)

// Queue checks replicas one at a time, which bounds the disk space that repairs need. It holds
// each replica once, and has a goroutine only while it is not empty.
type Queue struct {
	ctx   context.Context
	spawn func(func())
	wake  chan struct{}

	mu sync.Mutex // guards the following
	// waiting is in order of arrival. It excludes the entry being worked on, which entries has.
	waiting []*entry
	entries map[any]*entry
	running bool
}

type entry struct {
	key     any
	replica Replica
	// added is set if Add was called since the present attempt began; guarded by Queue.mu.
	added bool
	due   time.Time

	backoff time.Duration
	// The comparison begins once the log has reached target without overtaking seen.
	seen   *log.Check
	target types.Offset
}

// NewQueue returns an empty queue. spawn starts a goroutine that the caller awaits after ending ctx.
func NewQueue(ctx context.Context, spawn func(func())) *Queue {
	return &Queue{ctx: ctx, spawn: spawn, wake: make(chan struct{}, 1), entries: map[any]*entry{}}
}

// Add queues a replica unless its key is queued already. It never blocks. The replica leaves the
// queue once it is checked, is kept, or has no upstream.
func (q *Queue) Add(key any, replica func() Replica) {
	q.mu.Lock()
	if e := q.entries[key]; e != nil {
		e.added = true
		q.mu.Unlock()
		return
	}
	e := &entry{key: key, replica: replica()}
	q.entries[key], q.waiting = e, append(q.waiting, e)
	start := !q.running
	q.running = true
	q.mu.Unlock()
	if start {
		q.spawn(q.loop)
		return
	}
	clock.Signal(q.wake)
}

func (q *Queue) loop() {
	for q.ctx.Err() == nil {
		e, wait, empty := q.take()
		if empty {
			return
		}
		if e == nil {
			_, _ = clock.Wait(q.ctx, wait, q.wake) // the loop checks the context
			continue
		}
		pause, done := q.attempt(e)
		q.mu.Lock()
		if e.due = clock.Now(q.ctx).Add(pause); done && !e.added {
			delete(q.entries, e.key)
		} else {
			q.waiting = append(q.waiting, e)
		}
		q.mu.Unlock()
	}
}

// take removes the first entry that is due. Otherwise it returns the time until one is.
func (q *Queue) take() (e *entry, wait time.Duration, empty bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	now, wait := clock.Now(q.ctx), backoffMax
	for i, e := range q.waiting {
		if !e.due.After(now) {
			q.waiting, e.added = slices.Delete(q.waiting, i, i+1), false
			return e, 0, false
		}
		wait = min(wait, e.due.Sub(now))
	}
	q.running = len(q.waiting) > 0
	return nil, wait, !q.running
}

// attempt checks a replica if it has caught up, and returns the pause before the next attempt.
func (q *Queue) attempt(e *entry) (pause time.Duration, done bool) {
	j := job{Replica: e.replica}
	err := e.replica.Own(func(l *log.Log, up Upstream) error {
		j.log, j.up, j.check = l, up, l.BeginCheck()
		if e.seen == nil || l.Overtakes(*e.seen) {
			e.seen, e.target = &j.check, up.End
		}
		return nil
	})
	switch {
	case err != nil || !IsNeeded(j.log, j.up):
		e.seen, e.backoff = nil, 0
		return pollInterval, true
	case j.check.End < min(e.target, j.up.End):
		return pollInterval, false // more gaps may follow, and would void the comparison
	}
	began := clock.Now(q.ctx)
	refills := j.log.NeedsRefill(j.up.refillSource())
	if refills {
		err = j.refill(q.ctx)
	} else {
		err = j.run(q.ctx)
	}
	if q.ctx.Err() != nil {
		return 0, true
	}
	if errors.Is(err, ErrNoUpstream) {
		return pollInterval, true
	}
	e.replica.Report(j.Result, err)
	switch {
	case errors.Is(err, ErrKept):
		q.mu.Lock()
		e.added = false // those calls preceded the report
		q.mu.Unlock()
	case err != nil:
		e.backoff = min(max(2*e.backoff, pollInterval), backoffMax)
		return e.backoff + retryFactor*clock.Since(q.ctx, began), false
	case refills:
		return 0, false // a comparison may be due too
	case j.Repaired:
		probeRepaired.Reached()
	default:
		probeEqual.Reached()
	}
	return 0, true
}
