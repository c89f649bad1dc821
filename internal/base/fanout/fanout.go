// Package fanout polls several parties in rounds, so that a silent one does not delay the next round of the others.
package fanout

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"tidemark/internal/base/clock"
)

const (
	// A round waits for a party for grace, and for slowdown times as long as its last successful call took.
	grace    = 300 * time.Millisecond
	slowdown = 3
	// silentAfter is how long a call takes before its party counts as silent. A party's first call is waited for that long.
	silentAfter = 2 * time.Second
)

// Group has at most one call in progress for each party. Only one goroutine may use it, which must call Stop at the end.
// Its zero value is ready.
type Group[K cmp.Ordered, R any] struct {
	calls map[K]*call[R]
	took  map[K]time.Duration
	ended chan struct{}
	work  sync.WaitGroup
}

type call[R any] struct {
	began  time.Time
	cancel context.CancelFunc

	mu     sync.Mutex // guards the following
	isDone bool
	took   time.Duration
	value  R
	err    error
}

// Round is the outcome of Group.Do.
type Round[K cmp.Ordered, R any] struct {
	// Values has the results of the calls that began and ended in this round, also of those that failed.
	Values map[K]R
	// Err is the first error of the calls that have ended since the last round, whenever they began.
	Err error
	// IsPartial is set if a party is missing from Values, and IsPending if such a party does not count as silent yet.
	IsPartial, IsPending bool
}

// Do calls f for each party that has no call in progress. Once one has returned, it waits for the others only about as
// long as they usually take. Their calls go on, so f must be safe to run during later rounds.
func (g *Group[K, R]) Do(ctx context.Context, parties []K, f func(context.Context, K) (R, error)) Round[K, R] {
	if g.calls == nil {
		g.calls, g.took, g.ended = map[K]*call[R]{}, map[K]time.Duration{}, make(chan struct{}, 1)
	}
	round, started := Round[K, R]{Values: map[K]R{}}, map[K]bool{}
	g.collect(&round, started)
	for _, party := range parties {
		if g.calls[party] == nil {
			started[party] = true
			g.start(ctx, party, f)
		}
	}
	for {
		wait := g.remaining(ctx, started, len(round.Values) > 0)
		if wait == 0 {
			break
		}
		if _, err := clock.Wait(ctx, wait, g.ended); err != nil {
			round.Err = cmp.Or(round.Err, err)
			break
		}
		g.collect(&round, started)
	}
	for _, party := range parties {
		if _, responded := round.Values[party]; !responded {
			c := g.calls[party]
			round.IsPartial = true
			round.IsPending = round.IsPending || c == nil || clock.Since(ctx, c.began) < silentAfter
		}
	}
	return round
}

func (g *Group[K, R]) start(ctx context.Context, party K, f func(context.Context, K) (R, error)) {
	ctx, cancel := context.WithCancel(ctx)
	c := &call[R]{began: clock.Now(ctx), cancel: cancel}
	g.calls[party] = c
	clock.Go(ctx, &g.work, func() {
		defer cancel()
		value, err := f(ctx, party)
		c.mu.Lock()
		c.isDone, c.took, c.value, c.err = true, clock.Since(ctx, c.began), value, err
		c.mu.Unlock()
		select {
		case g.ended <- struct{}{}:
		default:
		}
	})
}

// collect takes the calls that have ended.
func (g *Group[K, R]) collect(round *Round[K, R], started map[K]bool) {
	for _, party := range slices.Sorted(maps.Keys(g.calls)) {
		c := g.calls[party]
		c.mu.Lock()
		isDone := c.isDone
		c.mu.Unlock()
		if !isDone {
			continue
		}
		delete(g.calls, party)
		if _, isKnown := g.took[party]; c.err == nil {
			g.took[party] = c.took
		} else if !isKnown {
			g.took[party] = 0
		}
		if started[party] {
			round.Values[party] = c.value
		}
		round.Err = cmp.Or(round.Err, c.err)
	}
}

// remaining returns how much longer the calls of this round are waited for.
func (g *Group[K, R]) remaining(ctx context.Context, started map[K]bool, hasResponse bool) (wait time.Duration) {
	for party := range started {
		c := g.calls[party]
		if c == nil {
			continue
		}
		if !hasResponse {
			return clock.Forever
		}
		limit := silentAfter
		if took, isKnown := g.took[party]; isKnown {
			limit = grace + slowdown*took
		}
		wait = max(wait, limit-clock.Since(ctx, c.began))
	}
	return wait
}

// Busy lists the parties whose calls had not ended when the last round did.
func (g *Group[K, R]) Busy() []K { return slices.Sorted(maps.Keys(g.calls)) }

// Wait returns once no call is in progress.
func (g *Group[K, R]) Wait(ctx context.Context) { clock.Join(ctx, &g.work) }

// Stop cancels the calls in progress and waits for them.
func (g *Group[K, R]) Stop(ctx context.Context) {
	for _, party := range g.Busy() {
		g.calls[party].cancel()
	}
	g.Wait(ctx)
}
