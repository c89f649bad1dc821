package server

import (
	"sync"
	"sync/atomic"
	"testing"
)

// A shard can schedule the removal of a deleted partition while the node shuts down.
// The race detector reports it if that adds to the WaitGroup during its Wait.
func TestChoresScheduledDuringClose(t *testing.T) {
	for range 2000 {
		c := newChores(t.Context())
		var closed atomic.Bool
		var shard sync.WaitGroup
		started := make(chan struct{})
		shard.Go(func() {
			close(started)
			for range 20 {
				c.after(0, func() {
					if closed.Load() {
						t.Error("a chore ran after close had returned")
					}
				})
			}
		})
		<-started
		c.close()
		closed.Store(true)
		shard.Wait()
	}
}
