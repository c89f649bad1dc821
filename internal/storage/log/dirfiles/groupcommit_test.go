package dirfiles

import (
	"errors"
	"sync"
	"testing"
	"time"
)

func TestGatherStep(t *testing.T) {
	f := func(items int, took, want time.Duration) {
		t.Helper()
		if got := gatherStep(items, took); got != want {
			t.Errorf("after a write of %d items in %v: %v, want %v", items, took, got, want)
		}
	}
	f(crowdMin-1, time.Second, 0)
	f(crowdMin, 0, minGatherStep)
	f(crowdMin, 8*time.Millisecond, 4*time.Millisecond)
	f(crowdMin, time.Second, maxGatherStep)
}

func TestAGroupCommitWritesEachItemOnceAndSharesItsError(t *testing.T) {
	const callers = 200
	var c GroupCommit[int]
	var writes [callers]int
	var results, got [callers]error
	var work sync.WaitGroup
	for i := range callers {
		work.Go(func() {
			got[i] = c.Do(i, func(items []int) error {
				err := errors.New("the result of one write")
				for _, item := range items {
					writes[item]++
					results[item] = err
				}
				return err
			})
		})
	}
	work.Wait()
	for i := range callers {
		if writes[i] != 1 || !errors.Is(got[i], results[i]) {
			t.Errorf("item %d was written %d times, or got another write's result", i, writes[i])
		}
	}
}
