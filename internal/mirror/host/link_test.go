package host

import (
	"math"
	"testing"
	"time"

	"tidemark/internal/config"
)

func TestBackoffDoublesUpToItsMaximum(t *testing.T) {
	longest := func(n int64) int64 { return n - 1 }
	link := NewDetachedLink(Options{Jitter: longest}, "m", &config.Mirror{RetryBackoffMs: 100, RetryBackoffMaxMs: 5000})
	for attempt, ms := range map[int]time.Duration{0: 100, 1: 100, 2: 200, 6: 3200, 7: 5000, math.MaxInt: 5000} {
		if got, want := link.Backoff(attempt), ms*time.Millisecond; got != want {
			t.Errorf("attempt %d waits up to %v, want %v", attempt, got, want)
		}
	}
}
