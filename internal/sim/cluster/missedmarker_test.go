package cluster

import (
	"testing"
	"time"

	"tidemark/internal/batch"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

func TestOnlyAnExpiredMarkerMayBeMissed(t *testing.T) {
	f := func(name, breaks string, age time.Duration, fetchedFrom types.Offset, leaderHasIt bool) {
		t.Run(name, func(t *testing.T) {
			j, run := aTxnJudge(t)
			c := j.w.Cluster
			c.Options.Compacted, c.Options.DeleteRetention = true, 3*time.Second
			l := c.Check.ledger(meta.PartitionID{Topic: c.Topic})
			readableBatch(j, 0, dataOf(t, run, 1))
			readableBatch(j, 0, markerOf(batch.Abort))
			leader, follower := &Held{ID: l.id, shadowLog: &shadowLog{}}, &Held{ID: l.id, shadowLog: &shadowLog{following: true}}
			leader.End, follower.End = 3, 3
			follower.Batches = append(follower.Batches, l.committed[0].Batch)
			if leaderHasIt {
				leader.Batches = append(leader.Batches, l.committed[1].Batch)
			}
			l.record, c.Machine(1).Parts, c.Kernel.Now = &meta.PartitionRecord{Leader: 1}, []*Held{leader}, age
			c.Check.noteMissedMarkers(c.Machine(2), follower, l, fetchedFrom)
			j.markersKept(c.Machine(2), follower, l)
			j.wantFound(t, breaks)
		})
	}
	f("expired before the fetch", "", 4*time.Second, 1, false)
	f("removed too early", "TxnWhole", 2*time.Second, 1, false)
	f("still at the leader", "TxnWhole", 4*time.Second, 1, true)
	f("removed by the follower", "TxnWhole", 4*time.Second, 2, false)
}
