// Package garbage decides how far the heap may grow between two collections. Like the collector, it serves the whole process.
//
// A large heap is mostly the state of partitions, which makes little garbage, so doubling it would waste memory.
// But collecting it takes a second of CPU time, which applications should not wait for in a start or a failover.
package garbage

import (
	"context"
	"os"
	"runtime/debug"
	"runtime/metrics"
	"sync/atomic"
	"time"
)

const (
	// usualBytes of garbage are allowed, but at least half of the live heap and at most all of it.
	usualBytes = 256 << 20
	// toleratedBytes replace them during Tolerate, up to four times a live heap of at least smallHeap.
	toleratedBytes = 1 << 30
	smallHeap      = 48 << 20
	longestGrace   = 5 * time.Second
)

var (
	tolerating atomic.Int32
	wake       = make(chan struct{}, 1)
)

// Tolerate makes Tune trade memory for speed until done is called. That lasts for as long again, up to
// longestGrace, because a failover may follow a start, and applications follow a failover.
func Tolerate() (done func()) {
	tolerating.Add(1)
	select {
	case wake <- struct{}{}:
	default:
	}
	began := time.Now()
	return func() {
		time.AfterFunc(min(time.Since(began), longestGrace), func() { tolerating.Add(-1) })
	}
}

func percent(live uint64, tolerant bool) uint64 {
	if tolerant && live >= smallHeap {
		return min(400, max(50, 100*toleratedBytes/live))
	}
	return min(100, max(50, 100*usualBytes/max(live, 1)))
}

// Tune adjusts the collector until stop is called. GOGC turns it off, and a memory limit applies regardless.
func Tune() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		for os.Getenv("GOGC") == "" && ctx.Err() == nil {
			select {
			case <-time.After(adjust()):
			case <-wake:
			case <-ctx.Done():
			}
		}
	}()
	return func() {
		cancel()
		<-stopped
	}
}

// adjust returns when it should be called again.
func adjust() time.Duration {
	samples := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/gogc:percent"}}
	metrics.Read(samples)
	tolerant := tolerating.Load() > 0
	if want := percent(samples[0].Value.Uint64(), tolerant); want != samples[1].Value.Uint64() {
		debug.SetGCPercent(int(want))
	}
	if tolerant {
		return 100 * time.Millisecond
	}
	return 2 * time.Second
}
