package vfs

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestShareSucceedsOnlyAfterALaterSync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var written, durable, syncs, shared atomic.Int64
		g := &syncGroup{all: func(int) bool {
			began := written.Load()
			time.Sleep(time.Millisecond)
			if syncs.Add(1)%5 == 0 {
				return false
			}
			for old := durable.Load(); old < began && !durable.CompareAndSwap(old, began); old = durable.Load() {
			}
			return true
		}}
		for burst := 1; burst < 40; burst++ {
			var work sync.WaitGroup
			for range burst {
				work.Go(func() {
					for range 10 {
						if write := written.Add(1); !g.share() {
							_ = g.sync(func() error { time.Sleep(time.Millisecond); return nil })
						} else if shared.Add(1); durable.Load() < write {
							t.Errorf("write %d is not durable", write)
						}
					}
				})
			}
			if work.Wait(); g.share() {
				t.Fatal("a lone caller synced the whole file system")
			}
		}
		if shared.Load() == 0 {
			t.Error("no sync was shared")
		}
	})
}
