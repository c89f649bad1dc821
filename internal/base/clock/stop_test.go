package clock

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
)

func TestStopWaitsForEverythingThatTryGoStarts(t *testing.T) {
	for range 500 {
		ctx, cancel := context.WithCancel(t.Context())
		var work, caller sync.WaitGroup
		var started, finished atomic.Int64
		running := make(chan struct{})
		caller.Go(func() {
			close(running)
			for range 50 {
				if TryGo(ctx, &work, func() { finished.Add(1) }) {
					started.Add(1)
				}
			}
		})
		<-running
		Stop(ctx, cancel, &work)
		atStop := finished.Load()
		caller.Wait()
		if started.Load() != atStop {
			t.Fatalf("%d goroutines were started, and Stop waited for %d", started.Load(), atStop)
		}
		if TryGo(ctx, &work, func() {}) {
			t.Fatal("a goroutine was started after Stop")
		}
	}
}
