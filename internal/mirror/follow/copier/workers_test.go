package copier

import (
	"sync"
	"sync/atomic"
	"testing"
)

func TestABlockedShardHoldsFewGoroutinesAndDelaysNoOther(t *testing.T) {
	const steps = 5 * workersPerShard
	var w workers
	var goroutines sync.WaitGroup
	var done atomic.Int32
	spawned, unblock, other := 0, make(chan struct{}), make(chan struct{})
	spawn := func(f func()) { spawned++; goroutines.Go(f) }
	for range steps {
		w.run(0, spawn, func() { <-unblock; done.Add(1) })
	}
	if spawned != workersPerShard {
		t.Errorf("%d goroutines for one shard", spawned)
	}
	w.run(1, spawn, func() { close(other) })
	<-other
	close(unblock)
	goroutines.Wait()
	w.run(0, spawn, func() { done.Add(1) })
	if goroutines.Wait(); done.Load() != steps+1 {
		t.Errorf("%d of %d steps ran", done.Load(), steps+1)
	}
}
