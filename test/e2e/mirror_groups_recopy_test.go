package e2e

import (
	"slices"
	"testing"
	"time"

	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/testkit/await"
	"tidemark/test/fixture/harness"
)

// Deleting the local topic deletes its group offsets. They must be copied again although they have not changed at the source.
func TestGroupOffsetsFollowARecopiedTopic(t *testing.T) {
	t.Parallel()
	source, standby := harness.StartBroker(t), startStandby(t)
	source.CreateTopic(t, "t", 1, nil)
	source.Produce(t, "t", 0, "a", "b", "c")
	commit(t, source.Admin(t), "reader", "t", 2)
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{source.Addr}})
	copied := func() bool { return groupOf(t, standby, "reader", "t").Standby == 2 }
	harness.Eventually(t, "the offset is copied", copied)

	failover(t, standby, "t")
	if _, err := standby.Admin(t).DeleteTopic(harness.Context(t), "t"); err != nil {
		t.Fatal(err)
	}
	harness.Eventually(t, "the topic is copied again", func() bool {
		partitions := status(t, standby).Partitions
		return len(partitions) == 1 && partitions[0].Promotion == nil && partitions[0].End == 3
	})
	// Unchanged offsets are also written once a minute, which is too late.
	await.Within(t, 30*time.Second, "the offset is copied again", copied)
}

// After a return, both clusters have the same offset above the failover point. The rollback's truncation lowers the one here.
func TestGroupOffsetsFollowARollback(t *testing.T) {
	t.Parallel()
	source, standby := harness.StartBroker(t), startStandby(t)
	source.CreateTopic(t, "t", 1, nil)
	source.Produce(t, "t", 0, "a")
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{source.Addr}})
	awaitEnd(t, standby, "t", 0, 1)
	failover(t, standby)
	for _, b := range []*harness.Broker{source, standby} {
		b.Produce(t, "t", 0, "b", "c")
		commit(t, b.Admin(t), "reader", "t", 3)
	}

	operate(t, standby).run("mirror", "failback", "m", "--rollback", "--yes")
	harness.Eventually(t, "the truncation lowers the offset", func() bool { return slices.Contains(kinds(standby), "GROUP_CUT") })
	await.Within(t, 30*time.Second, "the offset is copied again", func() bool { return groupOf(t, standby, "reader", "t").Standby == 3 })
}
