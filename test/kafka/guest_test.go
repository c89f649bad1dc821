//go:build kafka

package kafka_test

import (
	"slices"
	"testing"

	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/must"
)

// TestGuestReturn truncates a tail, and copies transactions, a compacted topic and a new topic from three nodes.
func TestGuestReturn(t *testing.T) {
	g := newGuestTrip(t, cluster.Start(t, cluster.Options{Brokers: 2, Combined: true}), 3)
	kafka := g.admin(g.kafka)
	created, err := kafka.CreateTopic(g.ctx, 2, 2, map[string]*string{"min.insync.replicas": new("2")}, "orders")
	must.NoError(t, err)
	_, err = kafka.CreateTopic(g.ctx, 1, 2, map[string]*string{"cleanup.policy": new("compact")}, "table")
	must.NoError(t, err)
	g.write(g.kafka, "orders", 0, 100, "mirrored")
	g.write(g.kafka, "table", 0, 20, "mirrored")
	g.mirror("create", "--source", g.kafka)
	g.awaitStandby(g.kafka, "orders", "table")
	before, err := kafka.Metadata(g.ctx, "orders")
	must.NoError(t, err)
	g.mirror("failover", "--yes")
	g.write(g.kafka, "orders", 0, 7, "tail")
	g.write(g.kafka, "table", 0, 7, "tail")
	g.transact(g.here, "orders", 30)
	g.write(g.here, "table", 0, 3, "stay")
	_, err = g.admin(g.here).CreateTopic(g.ctx, 3, 1, nil, "new")
	must.NoError(t, err)
	g.write(g.here, "new", 2, 5, "stay")
	g.commit(g.here, "readers", "orders", 110)

	g.awaitExit(g.startGuest("--dry-run"), 0, "--broker-config")
	g.follow()

	g.requireEqualFiles("orders", "table", "new")
	g.requireSettings("orders", "min.insync.replicas=2")
	g.awaitCommitted(g.kafka, "readers", "orders", 110)
	after, err := kafka.Metadata(g.ctx, "orders")
	must.NoError(t, err)
	for n, p := range after.Topics["orders"].Partitions {
		if was := before.Topics["orders"].Partitions[n]; !slices.Equal(p.Replicas, was.Replicas) || p.Leader != was.Leader {
			t.Errorf("partition %d is %+v, and was %+v", n, p, was)
		}
	}
	if after.Topics["orders"].ID != created.ID {
		t.Error("the topic has another id")
	}
	g.write(g.kafka, "orders", 0, 5, "afterwards")
	g.awaitStandby(g.kafka, "orders", "table", "new")
	g.requireEqualFiles("orders")
}
