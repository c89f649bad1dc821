package host

import (
	"context"
	"sync"
	"time"

	"tidemark/internal/base/clock"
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
	// own and share are the limits of Set and SetShare. taken and limited are for Usage.
	own, share, taken int64
	limited           bool
}

// NewThrottle returns a throttle with a full bucket.
func NewThrottle(ctx context.Context, perSecond int64) *Throttle {
	return &Throttle{own: perSecond, perSecond: perSecond, tokens: float64(perSecond), filledAt: clock.Now(ctx)}
}

// Set changes the node's own limit. A value below 1 removes it.
func (t *Throttle) Set(perSecond int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.own = perSecond
	t.applyLimits()
}

// SetShare changes the node's part of the whole mirror's limit. A value below 1 removes it.
func (t *Throttle) SetShare(perSecond int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.share = perSecond
	t.applyLimits()
}

// applyLimits puts the lower of the two limits in force.
func (t *Throttle) applyLimits() {
	if t.perSecond <= 0 {
		t.tokens = 0 // bytes fetched without a limit are no debt
	}
	t.perSecond = t.own
	if t.share > 0 && (t.own <= 0 || t.share < t.own) {
		t.perSecond = t.share
	}
	t.tokens = min(t.tokens, float64(t.perSecond))
}

// Usage returns the bytes paid for so far, and whether a fetch has had to wait since the last call.
func (t *Throttle) Usage() (bytes int64, limited bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	limited, t.limited = t.limited, false
	return t.taken, limited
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
	t.taken += n
}

// TakeSpare pays for n bytes in advance if the bucket is at least half full. Backfills use it,
// so that live partitions do not find the bucket empty.
func (t *Throttle) TakeSpare(ctx context.Context, n int64) bool {
	t.due(clock.Now(ctx))
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.perSecond > 0 && t.tokens < float64(t.perSecond)/2 {
		t.limited = true
		return false
	}
	t.tokens -= float64(n)
	t.taken += n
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
	t.limited = true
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
