package e2e

import (
	"errors"
	"strings"
	"testing"

	"tidemark/internal/broker/partition"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/testkit/await"
	"tidemark/test/fixture/harness"
)

func TestTheStatusNamesWhatAnUncleanElectionHereHasRemoved(t *testing.T) {
	t.Parallel()
	source, c := harness.StartBroker(t), harness.StartCluster(t, 2, quick...)
	source.CreateTopic(t, "unrelated", 1, nil)
	mirrorOf(t, c.Any(), mirrorconfig.Spec{Bootstrap: []string{source.Addr}, Topics: "unrelated"})
	c.CreateTopic(t, "orders", []types.BrokerID{1, 2},
		map[string]string{"unclean.leader.election.enable": "true", "min.insync.replicas": "1"})
	c.Nodes[1].Produce(t, "orders", 0, "both")
	c.Nodes[2].Stop(t)
	c.Nodes[1].Produce(t, "orders", 0, "a", "b")
	c.Nodes[1].Stop(t)
	elected := c.Restart(t, 2)
	harness.Eventually(t, "the other replica leads", func() bool { return elected.RecordOf("orders", 0).Leader == 2 })
	c.Restart(t, 1)
	op := operate(t, elected)
	await.NoError(t, harness.Patience, "the status names the records", func() error {
		_, said, _ := op.try("mirror", "status", "m")
		if !strings.Contains(strings.Join(strings.Fields(said), " "), "has removed up to 2 records of orders on node 1") {
			return errors.New(said)
		}
		return nil
	})
}

func TestAFollowerSavesTheOldestRecordsThatAnUncleanLeaderLacks(t *testing.T) {
	t.Parallel()
	source, c := harness.StartBroker(t), harness.StartCluster(t, 2, quick...)
	source.CreateTopic(t, "unrelated", 1, nil)
	mirrorOf(t, c.Any(), mirrorconfig.Spec{Bootstrap: []string{source.Addr}, Topics: "unrelated"})
	c.CreateTopic(t, "orders", []types.BrokerID{1, 2},
		map[string]string{"unclean.leader.election.enable": "true", "min.insync.replicas": "1", "retention.ms": "-1"})
	for _, value := range []string{"a", "b", "c"} {
		c.Nodes[1].Produce(t, "orders", 0, value)
	}
	c.AwaitEqual(t, "orders", 1, 2)
	late, _ := c.Nodes[2].PartitionByName("orders", 0)
	await.NoError(t, harness.Patience, "the follower loses its oldest records", func() error {
		return late.Do(t.Context(), func(o *partition.Owned) error {
			_, err := o.Log().DeleteRecords(2)
			return err
		})
	})
	c.Nodes[2].Stop(t)
	c.AwaitISR(t, "orders", 1)
	c.Nodes[1].Stop(t)
	elected := c.Restart(t, 2)
	harness.Eventually(t, "the other replica leads", func() bool { return elected.RecordOf("orders", 0).Leader == 2 })
	c.Restart(t, 1)
	c.AwaitISR(t, "orders", 1, 2)
	awaitNote(t, elected, verdict.Warn, "has removed up to 2 records of orders on node 1")
}
