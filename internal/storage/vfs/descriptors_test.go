package vfs

import (
	"sync"
	"testing"
	"testing/synctest"
)

// Each open of a burst finds room before any of them has taken its descriptor.
func TestABurstOfOpensLeavesDescriptorsToEtcd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		table, finish := &descriptorTable{limit: 160}, make(chan struct{})
		admitted := make(chan struct{}, table.limit)
		var work sync.WaitGroup
		for range table.limit {
			work.Go(func() {
				_ = table.withDescriptor(func() error {
					admitted <- struct{}{}
					<-finish
					return nil
				})
			})
		}
		synctest.Wait()
		if n := int64(len(admitted)); n == 0 || n > table.limit/16 {
			t.Errorf("%d opens are under way with a limit of %d descriptors", n, table.limit)
		}
		close(finish)
		work.Wait()
	})
}
