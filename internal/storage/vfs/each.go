package vfs

import (
	"cmp"
	"sync"
)

// eachWorkers is enough to keep a disk busy with small reads or syncs.
const eachWorkers = 32

// Each calls f for 0 to n-1 and returns an error of one call, after which it may skip others.
// The calls overlap on a real disk. A simulated one, which is no BulkSyncer, needs them in order.
func Each(fsys FS, n int, f func(i int) error) error {
	every := func(first, step int) (err error) {
		for i := first; i < n && err == nil; i += step {
			err = f(i)
		}
		return err
	}
	if _, ok := fsys.(BulkSyncer); !ok {
		return every(0, 1)
	}
	errs := make([]error, min(n, eachWorkers))
	var work sync.WaitGroup
	for i := range errs {
		work.Go(func() { errs[i] = every(i, len(errs)) })
	}
	work.Wait()
	return cmp.Or(errs...)
}
