package e2e

import (
	"context"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/broker/coordinator/transactions"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/peer"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
)

// freeze makes a node silent without closing its connections. Its registration lasts until Lapse.
func freeze(t *testing.T, c *harness.Cluster, id types.BrokerID) {
	c.Stores[id].Cut(true)
	for other := range c.Nodes {
		c.Gates.Hold(other, id)
		c.Gates.Hold(id, other)
		t.Cleanup(func() {
			c.Gates.Release(other, id)
			c.Gates.Release(id, other)
		})
	}
}

func TestAFailoverStopsWaitingForANodeWhoseRegistrationEnds(t *testing.T) {
	t.Parallel()
	src := harness.StartBroker(t)
	src.CreateTopic(t, "t", 3, nil)
	for p := range int32(3) {
		src.Produce(t, "t", p, "a")
	}
	c := harness.StartCluster(t, 3, quick...)
	mirrors := c.Nodes[1].Mirrors()
	mirrorOf(t, c.Nodes[1], mirrorconfig.Spec{Bootstrap: []string{src.Addr}})
	for p := range int32(3) {
		awaitFarEnd(t, c, "t", p, 1)
	}
	c.AwaitISR(t, "t", 1, 2, 3)
	src.Stop(t)
	_, err := mirrors.PreviewConsistent(harness.Context(t), "m", nil) // opens the connections
	must.NoError(t, err)

	freeze(t, c, 3)
	ctx, cancel := context.WithTimeout(t.Context(), peer.QueryTimeout-time.Second)
	defer cancel()
	done := make(chan error, 1)
	go func() {
		_, err := mirrors.Failover(ctx, "m", nil)
		done <- err
	}()
	harness.Eventually(t, "the failover has promoted what the other nodes lead", func() bool {
		return c.Record("t", 0).Writable || c.Record("t", 1).Writable
	})
	c.Lapse(t, 3)
	must.NoError(t, <-done, ctx.Err())
	for p := range int32(3) {
		if rec := c.Nodes[1].RecordOf("t", p); !rec.Writable || rec.Leader == 3 {
			t.Errorf("partition %d: %+v", p, rec)
		}
	}
}

// A commit's markers go to the new leader of a partition as soon as the frozen one has been replaced.
func TestATransactionStopsWaitingForANodeWhoseRegistrationEnds(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t, 3)
	producer := c.Nodes[1].Client(t, kgo.TransactionalID("tx"))
	ctx := harness.Context(t)
	_, _, err := producer.ProducerID(ctx)
	must.NoError(t, err)
	coordinator := types.BrokerID(kadm.NewClient(producer).FindTxnCoordinators(ctx, "tx")["tx"].NodeID)
	frozen := coordinator%3 + 1
	c.CreateTopic(t, "t", []types.BrokerID{frozen, coordinator}, nil)
	c.AwaitISR(t, "t", min(frozen, coordinator), max(frozen, coordinator))
	begin := func() {
		must.NoError(t, producer.BeginTransaction(),
			producer.ProduceSync(ctx, &kgo.Record{Topic: "t", Value: []byte("v")}).FirstErr())
	}
	begin()
	must.NoError(t, producer.EndTransaction(ctx, kgo.TryCommit)) // opens the connection for markers
	begin()
	c.Nodes[coordinator].AwaitEnd(t, "t", 3)

	c.Gates.HoldRequests(coordinator, frozen)
	t.Cleanup(func() { c.Gates.Release(coordinator, frozen) })
	must.NoError(t, producer.EndTransaction(ctx, kgo.TryCommit))
	c.Lapse(t, frozen)
	lapsed := time.Now()
	c.Nodes[coordinator].AwaitEnd(t, "t", 4)
	if took := time.Since(lapsed); took > transactions.MarkerPatience {
		t.Errorf("the marker took %v", took)
	}
}
