package e2e

import (
	"crypto/rand"
	"strings"
	"testing"

	"tidemark/internal/core/types"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/test/fixture/harness"
)

func TestRebalanceGrowsMirroredTopics(t *testing.T) {
	t.Parallel()
	source := harness.StartBroker(t)
	source.CreateTopic(t, "t", 1, nil)
	for range 20 {
		source.Produce(t, "t", 0, strings.Repeat(rand.Text(), 100))
	}
	c := harness.StartCluster(t, 3, append([]harness.Option{harness.WithSetting("mirror.replication.factor", "1"),
		harness.WithSetting("replica.fetch.max.bytes", "1024"), harness.WithSetting("offsets.topic.num.partitions", "3")}, quick...)...)
	node := c.Any()
	mirrorOf(t, node, mirrorconfig.Spec{Bootstrap: []string{source.Addr}, Topics: "t"})
	harness.Eventually(t, "the topic is mirrored", func() bool { return c.Record("t", 0) != nil })
	first := c.Record("t", 0).Leader
	c.Nodes[first].AwaitEnd(t, "t", 20)
	local := []string{"a", "b", "c"}
	for _, name := range local {
		c.CreateTopic(t, name, []types.BrokerID{first}, map[string]string{"min.insync.replicas": "2"})
	}
	run, rebalance := commandAt(t, serveAPI(t, node).Addr()), "cluster rebalance --bootstrap "+node.Addr

	run("topic alter t -c retention.ms=1 -c follower.replication.throttled.replicas=* --bootstrap "+node.Addr, 1, "POLICY_VIOLATION")
	run(rebalance+" -r 4", 1, "3 are up")
	run(rebalance+" --throttle fast", 2, "--throttle")
	run(rebalance, 2, "--yes")
	run(rebalance+" --dry-run", 0, "a, b, c will be below min.insync.replicas", "nothing was changed")
	run("cluster status", 0, "only one replica", "tidemark cluster rebalance")
	run(rebalance+" --topic t --throttle 1 --wait 2s --yes", 3, "still moving, including t-0")
	run(rebalance+" --dry-run", 0, "an earlier throttle remains on t")
	run(rebalance+" --throttle 10MiB --wait 1m --yes", 0, "rebalanced")

	leaders := map[types.BrokerID]bool{}
	for _, name := range append(local, "t") {
		leaders[c.AwaitISR(t, name, 1, 2, 3).Replicas[0]] = true
	}
	if len(leaders) != 3 {
		t.Errorf("leaders: %v", leaders)
	}
	harness.Eventually(t, "the throttle is removed", func() bool {
		topic, _ := node.Image().TopicByName("t")
		return topic.Record.Configs["follower.replication.throttled.replicas"] == ""
	})
	source.Produce(t, "t", 0, "after")
	for _, n := range c.Nodes {
		n.AwaitEnd(t, "t", 21)
	}
	c.AwaitEqual(t, "t", 1, 2, 3)
	run(rebalance, 0, "no partition has to move")
}
