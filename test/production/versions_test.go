//go:build kafka

package production_test

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/testkit/await"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/streams"
	"tidemark/test/production"
)

// TestReturnWithOlderAPIs returns transactions to a service that has only some of Kafka's requests, and a canary.
func TestReturnWithOlderAPIs(t *testing.T) {
	platform := production.MSK()
	platform.MaxVersions = map[kmsg.Key]int16{
		kmsg.Produce: 7, kmsg.InitProducerID: 3, kmsg.ListOffsets: 4, kmsg.OffsetCommit: 7,
		kmsg.DeleteRecords: production.NotOffered, kmsg.DescribeCluster: production.NotOffered,
		kmsg.WriteTxnMarkers: production.NotOffered,
	}
	s := production.Start(t, production.Profile{Platform: platform})
	s.CreateTopic("orders", 1, nil)
	o, ctx := operator{t, s}, t.Context()
	o.mustRun("tidemark mirror wait standby") // AwaitCopy would miss a topic that Kafka does not list yet
	o.mustRun("tidemark mirror switchover standby --no-fence --yes")

	o.mustRun("tidemark topic create trimmed")
	here := s.Client(s.Standby())
	must.NoError(t, here.ProduceSync(ctx, &kgo.Record{Topic: "trimmed"}, &kgo.Record{Topic: "trimmed"}).FirstErr())
	var start kadm.Offsets
	start.AddOffset("trimmed", 0, 1, -1)
	deleted, err := kadm.NewClient(here).DeleteRecords(ctx, start)
	must.NoError(t, err, deleted.Error())
	if code, output := o.run("tidemark mirror return standby --dry-run"); code != 1 ||
		!strings.Contains(output, "DeleteRecords") {
		t.Error("the preview accepts a plan that needs DeleteRecords")
	}

	// Both ids look like Flink's, but only the sink's transaction is the first of its producer.
	begin := func(producer *kgo.Client) {
		must.NoError(t, producer.BeginTransaction())
		must.NoError(t, producer.ProduceSync(ctx, &kgo.Record{Topic: "orders"}).FirstErr())
	}
	long := kgo.TransactionTimeout(10 * time.Minute)
	sink := s.Client(s.Standby(), kgo.TransactionalID("sink-0-1"), long)
	ordinary := s.Client(s.Standby(), kgo.TransactionalID("tx-orders-0-1"), long)
	begin(ordinary)
	must.NoError(t, ordinary.EndTransaction(ctx, kgo.TryCommit))
	begin(sink)
	o.carryOut("tidemark mirror return standby --topic orders", func() {
		await.True(t, "the return waits for the sink", func() bool {
			return strings.Contains(s.Run("mirror", "return", "standby", "--status", "-o", "json"), "of sink-0-1 are not aborted")
		})
		begin(ordinary) // nothing is fenced yet
		must.NoError(t, sink.EndTransaction(ctx, kgo.TryCommit))
	})
	if got := len(streams.CommittedRecords(ctx, t, s.Kafka.Bootstrap(), "orders")); got != 2 {
		t.Errorf("Kafka has %d committed records, want 2", got)
	}
}
