package e2e

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/core/types"
	"tidemark/test/fixture/harness"
)

// twoLeaders starts three nodes, of which the first two each lead a partition that all three have.
func twoLeaders(t *testing.T) *harness.Cluster {
	c := harness.StartCluster(t, 3, harness.WithSetting("broker.session.timeout.ms", "3000"))
	for topic, replicas := range map[string][]types.BrokerID{"a": {1, 2, 3}, "b": {2, 1, 3}} {
		c.CreateTopic(t, topic, replicas, nil)
		c.ProduceAll(t, topic, kgo.AllISRAcks(), "v")
		c.AwaitISR(t, topic, three...)
	}
	return c
}

func TestALeaderStaysReadyWithoutAMetadataQuorum(t *testing.T) {
	t.Parallel()
	c := twoLeaders(t)
	for _, id := range three {
		c.Stores[id].Cut(true)
		defer c.Stores[id].Cut(false)
	}
	leader := c.Nodes[c.Record("a", 0).Leader]
	harness.Eventually(t, "the leader is ready without its lease", func() bool {
		return leader.Serving() != nil && leader.Ready() == nil
	})
}

func TestTwoReplacedNodesDoNotKeepEachOtherReady(t *testing.T) {
	t.Parallel()
	c := twoLeaders(t)
	for _, id := range []types.BrokerID{1, 2} {
		c.Stores[id].Cut(true)
		defer c.Stores[id].Cut(false)
	}
	c.Lapse(t, 1)
	c.Lapse(t, 2)
	harness.Eventually(t, "neither is ready", func() bool { return c.Nodes[1].Ready() != nil && c.Nodes[2].Ready() != nil })
}
