package e2e

import (
	"errors"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/broker/api"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/test/fixture/harness"
)

// stopMember stops a node and waits until the others have noticed.
func stopMember(t *testing.T, c *harness.Cluster, id types.BrokerID) {
	t.Helper()
	c.Nodes[id].Stop(t)
	for _, b := range c.Nodes {
		harness.Eventually(t, "the registration has ended", func() bool {
			_, registered := b.Image().Broker(id)
			return !registered || b.Serving() != nil
		})
	}
}

func createOn(t *testing.T, b *harness.Broker, topic string, replicas ...types.BrokerID) error {
	_, err := b.Topics().Create(harness.Context(t), api.CreateTopic{
		Name: topic, Partitions: -1, ReplicationFactor: -1, Assignments: map[int32][]types.BrokerID{0: replicas},
	})
	return err
}

func TestTopicsAreCreatedWhileANodeIsDown(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t, 3, harness.WithSetting("default.replication.factor", "3"),
		harness.WithSetting("min.insync.replicas", "2"), harness.WithSetting("auto.create.topics.enable", "true"))
	stopMember(t, c, 3)
	b, ctx := c.Nodes[1], harness.Context(t)
	admin := b.Admin(t)
	if _, err := admin.CreateTopic(ctx, 3, 3, nil, "placed"); err != nil {
		t.Fatal(err)
	}
	added, err := admin.CreatePartitions(ctx, 2, "placed")
	if err := errors.Join(err, added.Error(), createOn(t, b, "assigned", 3, 1, 2), createOn(t, b, "moved", 1, 2)); err != nil {
		t.Fatal(err)
	}
	var move kadm.AlterPartitionAssignmentsReq
	move.Assign("moved", 0, []int32{1, 2, 3})
	moved, err := admin.AlterPartitionAssignments(ctx, move)
	if err := errors.Join(err, moved.Error()); err != nil {
		t.Fatal(err)
	}
	producer := b.Client(t, kgo.AllowAutoTopicCreation(), kgo.TransactionalID("tx"))
	err = errors.Join(producer.BeginTransaction(),
		producer.ProduceSync(ctx, &kgo.Record{Topic: "auto", Value: []byte("v")}).FirstErr(),
		producer.EndTransaction(ctx, kgo.TryCommit))
	if err := errors.Join(err, admin.FindGroupCoordinators(ctx, "g").Error()); err != nil {
		t.Fatal(err)
	}
	harness.Eventually(t, "all topics are known", func() bool { return b.Image().TopicCount() == 6 })
	for p := range b.Image().Partitions() {
		if r := p.Record; len(r.Replicas) != 3 || len(r.ISR) != 2 || r.InISR(3) || r.Leader == 3 {
			t.Errorf("%v has replicas %v, ISR %v and leader %d", p.ID, r.Replicas, r.ISRIDs(), r.Leader)
		}
	}
	if createOn(t, b, "nobody", 3) == nil || createOn(t, b, "stranger", 1, 4) == nil {
		t.Error("an assignment without a running node, or with an unknown one, was accepted")
	}
	if _, err := admin.CreateTopic(ctx, 1, 4, nil, "four"); !errors.Is(err, kerr.InvalidReplicationFactor) {
		t.Errorf("four replicas: %v", err)
	}

	c.Restart(t, 3)
	harness.Eventually(t, "the node has caught up everywhere", func() bool {
		for p := range b.Image().Partitions() {
			if len(p.Record.ISR) != 3 || len(p.Record.Adding) > 0 {
				return false
			}
		}
		return true
	})
	c.AwaitEqual(t, "auto", 1, 2, 3)
}

func TestADecommissionedNodeGetsNoReplicas(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t, 4)
	b, ctx := c.Nodes[1], harness.Context(t)
	if _, err := b.Decommission(ctx, 4, false); err != nil {
		t.Fatal(err)
	}
	create := func(topic string) {
		t.Helper()
		made, err := b.Topics().Create(ctx, api.CreateTopic{Name: topic, Partitions: 8, ReplicationFactor: 3})
		if err != nil {
			t.Fatal(err)
		}
		for p := range b.Image().PartitionsOf(made.ID) {
			if slices.Contains(p.Record.Replicas, 4) {
				t.Errorf("%s-%d has the replicas %v", topic, p.ID.Number, p.Record.Replicas)
			}
		}
	}
	create("running")
	c.Restart(t, 4)
	stopMember(t, c, 4)
	stopMember(t, c, 3)
	create("stopped")
	if createOn(t, b, "assigned", 1, 4) == nil {
		t.Error("a replica was assigned to the stopped, decommissioned node")
	}

	c.Restart(t, 4)
	harness.Eventually(t, "the node takes a replica", func() bool { return createOn(t, b, "back", 1, 4) == nil })
	stopMember(t, c, 4)
	if _, err := b.Topics().Create(ctx, api.CreateTopic{Name: "four", Partitions: 1, ReplicationFactor: 4}); err != nil {
		t.Errorf("a node that was given a replica again is no member: %v", err)
	}
}

func TestAMirrorCreatesAllReplicasWhileANodeIsDown(t *testing.T) {
	t.Parallel()
	src := harness.StartBroker(t)
	src.CreateTopic(t, "t", 1, nil)
	src.Produce(t, "t", 0, harness.Values("v", 20)...)
	c := harness.StartCluster(t, 3, append([]harness.Option{harness.WithSetting("min.insync.replicas", "2")}, quick...)...)
	stopMember(t, c, 3)
	mirrorOf(t, c.Nodes[1], mirrorconfig.Spec{Bootstrap: []string{src.Addr}})
	c.Nodes[1].AwaitEnd(t, "t", 20)
	if r := c.AwaitISR(t, "t", 1, 2); len(r.Replicas) != 3 {
		t.Fatalf("the replicas are %v", r.Replicas)
	}
	c.Restart(t, 3)
	c.AwaitISR(t, "t", 1, 2, 3)
	c.AwaitEqual(t, "t", 1, 2, 3)
}
