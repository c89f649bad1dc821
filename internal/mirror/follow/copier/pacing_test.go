package copier

import (
	"testing"
	"testing/synctest"
	"time"

	"tidemark/internal/core/meta"
	"tidemark/internal/testkit/mirrortest"
)

func TestCreationWaitsForStartingPartitions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		set := newTestSet(t, mirrortest.NewNode(t, 0), sessionSource{})
		add := func(id meta.PartitionID) {
			set.mu.Lock()
			defer set.mu.Unlock()
			set.putLocked(id, newCopier(set, id, mirrortest.Unready{}))
		}
		for n := range int32(startingMax + 1) {
			add(meta.PartitionID{Number: n})
		}
		began := time.Now()
		time.AfterFunc(time.Second, func() { set.Drop(meta.PartitionID{}) })
		if set.AwaitRoom(t.Context()); time.Since(began).Round(time.Second) != time.Second {
			t.Errorf("waited %s for a partition that took a second", time.Since(began))
		}
		add(meta.PartitionID{})
		if set.AwaitRoom(t.Context()); time.Since(began).Round(time.Second) != time.Second+startingStall {
			t.Errorf("gave up on stalled partitions after %s", time.Since(began))
		}
	})
}
