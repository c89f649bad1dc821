package e2e

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/types"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
)

// kafka-transactions.sh find-hanging --broker-id asks one broker about all of its replicas.
func TestAFollowerDescribesItsProducers(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t, 2)
	c.CreateTopic(t, "orders", []types.BrokerID{1, 2}, nil)
	c.ProduceAll(t, "orders", kgo.AllISRAcks(), "a")
	req := kmsg.DescribeProducersRequest{Topics: []kmsg.DescribeProducersRequestTopic{{Topic: "orders", Partitions: []int32{0}}}}
	follower := c.Nodes[2].Client(t).SeedBrokers()[0]
	harness.Eventually(t, "the follower lists the producer", func() bool {
		resp, err := req.RequestWith(harness.Context(t), follower)
		return err == nil && len(resp.Topics[0].Partitions[0].ActiveProducers) > 0
	})
}

// kafka-topics.sh --under-replicated-partitions compares the ISR with the replicas.
func TestAnOfflinePartitionHasNoReplicaInSync(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t, 2)
	c.CreateTopic(t, "orders", []types.BrokerID{2}, nil)
	c.Nodes[2].Stop(t)
	req := kmsg.NewPtrDescribeTopicPartitionsRequest()
	req.Topics = []kmsg.DescribeTopicPartitionsRequestTopic{{Topic: "orders"}}
	live := c.Nodes[1].Client(t).SeedBrokers()[0]
	var p kmsg.DescribeTopicPartitionsResponseTopicPartition
	harness.Eventually(t, "the partition is offline", func() bool {
		resp, err := req.RequestWith(harness.Context(t), live)
		must.NoError(t, err)
		p = resp.Topics[0].Partitions[0]
		return p.LeaderID == -1 && len(p.OfflineReplicas) == 1
	})
	if len(p.ISR) != 0 || !slices.Equal(p.EligibleLeaderReplicas, []int32{2}) {
		t.Errorf("the ISR is %v and the eligible replicas are %v, want none and [2]", p.ISR, p.EligibleLeaderReplicas)
	}
}

// Scripts remove the settings that Kafka 4.0 has dropped from every topic.
func TestDeletingAnUnknownTopicSettingSucceeds(t *testing.T) {
	t.Parallel()
	b := harness.StartBroker(t)
	b.CreateTopic(t, "orders", 1, nil)
	remove := []kadm.AlterConfig{{Op: kadm.DeleteConfig, Name: "message.format.version"}}
	results, err := b.Admin(t).AlterTopicConfigs(harness.Context(t), remove, "orders")
	must.NoError(t, err)
	must.NoError(t, results[0].Err)
}
