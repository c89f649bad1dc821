package host

import (
	"context"
	"sync"
	"time"

	"tidemark/internal/clock"
)

// Throttle bounds the bytes per second that a mirror takes from its source, over
// all its fetchers: a token bucket that holds one second. Answers are counted
// when they are there, so that a large one is paid for afterwards.
type Throttle struct {
	mu sync.Mutex
	// guards the following
	perSecond int64 // below 0: no bound
	tokens    float64
	filledAt  time.Time
}

// NewThrottle returns a throttle with a full bucket.
func NewThrottle(ctx context.Context, perSecond int64) *Throttle {
	return &Throttle{perSecond: perSecond, tokens: float64(perSecond), filledAt: clock.Now(ctx)}
}

// Set changes the bound.
func (t *Throttle) Set(perSecond int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.perSecond <= 0 {
		t.tokens = 0 // bytes fetched without a limit are no debt
	}
	t.perSecond = perSecond
	t.tokens = min(t.tokens, float64(perSecond))
}

// Rate gives the bound in bytes per second, below 0 for none.
func (t *Throttle) Rate() int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.perSecond
}

// Take pays for n bytes.
func (t *Throttle) Take(n int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.tokens -= float64(n)
}

// TakeSpare pays for n bytes in advance if the bucket is at least half full. Backfills use it,
// so that live partitions do not find the bucket empty.
func (t *Throttle) TakeSpare(ctx context.Context, n int64) bool {
	t.due(clock.Now(ctx))
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.perSecond > 0 && t.tokens < float64(t.perSecond)/2 {
		return false
	}
	t.tokens -= float64(n)
	return true
}

// due fills the bucket and gives how long it takes until something may be fetched.
func (t *Throttle) due(now time.Time) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.perSecond <= 0 {
		return 0
	}
	t.tokens = min(t.tokens+now.Sub(t.filledAt).Seconds()*float64(t.perSecond), float64(t.perSecond))
	t.filledAt = now
	if t.tokens > 0 {
		return 0
	}
	return time.Duration((1 - t.tokens) / float64(t.perSecond) * float64(time.Second))
}

// Wait waits until something may be fetched; false if ctx ended first.
func (t *Throttle) Wait(ctx context.Context) bool {
	for {
		d := t.due(clock.Now(ctx))
		if d <= 0 {
			return ctx.Err() == nil
		}
		if !Sleep(ctx, min(d, time.Second)) {
			return false
		}
	}
}
