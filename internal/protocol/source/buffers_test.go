package source

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestFreeListKeepsOnlyWhatIsInUse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l freeList
		for _, n := range []int{200, 1600, 400} {
			l.put(l.take(n))
		}
		if len(l.free) != 1 {
			t.Fatalf("%d buffers for one user", len(l.free))
		}
		kept := &l.free[0].bytes[0]
		a, b := l.take(1650), l.take(300)
		if &a[0] != kept || &b[0] == kept || len(a) != 1650 || len(b) != 300 {
			t.Fatal("the free buffer must go to exactly one user")
		}
		l.put(a)
		l.put(b)
		for range 6 {
			time.Sleep(largeBufferIdle / 2)
			l.put(l.take(300))
		}
		if synctest.Wait(); len(l.free) != 1 || &l.free[0].bytes[0] != &b[0] {
			t.Errorf("%d buffers are left, want only the small one", len(l.free))
		}
		time.Sleep(3 * largeBufferIdle)
		if synctest.Wait(); len(l.free) != 0 || l.sweeping {
			t.Error("an idle list keeps a buffer or a timer")
		}
	})
}
