package tokafka

import (
	"context"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
)

// flinkID is a transactional id whose transactions a promotion keeps.
const flinkID = "sink-0-0"

// kafkaProducer runs transactions at Kafka, with one record in each of their topics.
type kafkaProducer struct {
	t      *testing.T
	client *kgo.Client
}

func (p *pair) newProducer(id string, opts []kgo.Opt) kafkaProducer {
	dial := func(ctx context.Context, _, to string) (net.Conn, error) { return p.network.dial(ctx, to, 0) }
	client, err := kgo.NewClient(slices.Concat(opts, []kgo.Opt{
		kgo.SeedBrokers(p.kafka.KafkaAddr()), kgo.Dialer(dial), kgo.TransactionalID(id), kgo.TransactionTimeout(45 * time.Second),
	})...)
	check(p.t, err)
	p.t.Cleanup(client.Close)
	return kafkaProducer{p.t, client}
}

func (k kafkaProducer) write(topics ...string) {
	check(k.t, k.client.BeginTransaction())
	for _, topic := range topics {
		check(k.t, k.client.ProduceSync(k.t.Context(), &kgo.Record{Topic: topic, Value: []byte("x")}).FirstErr())
	}
}

func (k kafkaProducer) end(how kgo.TransactionEndTry) {
	check(k.t, k.client.EndTransaction(k.t.Context(), how))
	time.Sleep(time.Second)
}

// loseSightOfDecisions lets the mirror catch up, and then hides the coordinators' state and the topic lagging from it.
func (p *pair) loseSightOfDecisions() {
	time.Sleep(10 * time.Second)
	p.starve(func(tp types.TopicPartition) bool { return tp.Topic == "lagging" || tp.Topic == "__transaction_state" })
	time.Sleep(2 * time.Second)
}

// failOverBelowMarker requires that the consistent point truncates a topic.
func (p *pair) failOverBelowMarker(topic string) {
	time.Sleep(5 * time.Second)
	p.failOverConsistently()
	if p.here.partition(topic).LastPromotion().EndBefore == 0 {
		p.t.Fatalf("the failover has not truncated %s", topic)
	}
}

func withKeptTransactions(t *testing.T, test func(*testing.T, *pair, []kgo.Opt)) {
	t.Parallel()
	for name, opts := range transactionVersions {
		t.Run(name, func(t *testing.T) {
			inBubble(t, layout{}, func(t *testing.T, p *pair) {
				topics := []string{"orders", "lagging", "third"}
				for _, topic := range topics {
					p.kafka.createTopic(topic, 1, week)
				}
				p.startMirror(topics...)
				test(t, p, opts)
			})
		})
	}
}

// Flink does not repeat a commit that is older than its latest checkpoint.
func TestATruncatedCommitMarkerCommitsAKeptTransaction(t *testing.T) {
	withKeptTransactions(t, func(t *testing.T, p *pair, opts []kgo.Opt) {
		sink := p.newProducer(flinkID, opts)
		sink.write("orders", "lagging")
		p.loseSightOfDecisions()
		sink.end(kgo.TryCommit)
		p.failOverBelowMarker("orders")
		for _, topic := range []string{"orders", "lagging"} {
			if n := p.here.countCommitted(topic); n != 1 {
				t.Errorf("%s has %d committed records", topic, n)
			}
		}
	})
}

func TestATruncatedAbortMarkerAbortsAKeptTransaction(t *testing.T) {
	withKeptTransactions(t, func(t *testing.T, p *pair, opts []kgo.Opt) {
		sink, other := p.newProducer(flinkID, opts), p.newProducer("other", opts)
		sink.write("orders", "third")
		other.write("third", "lagging")
		p.loseSightOfDecisions()
		other.end(kgo.TryCommit)
		sink.end(kgo.TryAbort)
		sink.write("orders")
		sink.end(kgo.TryCommit)
		p.failOverBelowMarker("third")
		if n := p.here.countCommitted("third"); n != 0 {
			t.Errorf("%d aborted records are committed", n)
		}
	})
}

// Kafka's tail begins after the marker that the promotion has written again, and the failover's own entry begins with it.
func TestRecordsBehindACommittedMarkerAreOwedOnce(t *testing.T) {
	withKeptTransactions(t, func(t *testing.T, p *pair, opts []kgo.Opt) {
		sink := p.newProducer(flinkID, opts)
		sink.write("orders", "lagging")
		p.loseSightOfDecisions()
		sink.end(kgo.TryCommit)
		p.kafka.produce("orders", "b", "c")
		p.failOverBelowMarker("orders")
		time.Sleep(30 * time.Second)
		p.feedMirror()
		p.here.produce("orders", "new")
		p.startRecommended(status.ReturnRequest{Rebuild: []string{"orders"}, Renumber: []string{"orders"}})
		p.awaitEnd(meta.ReturnDone, "")
		time.Sleep(30 * time.Second)
		if _, waiting := p.review(); waiting != 2 {
			t.Errorf("%d records wait:\n%s", waiting, p.describeVault())
		}
	})
}

// commitKeptAtKafka fails over while a transaction is open, which then writes a second record and commits at Kafka. It returns
// the request that commits it here.
func (p *pair) commitKeptAtKafka(opts []kgo.Opt) *kmsg.EndTxnRequest {
	sink := p.newProducer(flinkID, opts)
	sink.write("orders")
	id, epoch, err := sink.client.ProducerID(p.t.Context())
	check(p.t, err)
	time.Sleep(10 * time.Second)
	p.failOverConsistently()
	check(p.t, sink.client.ProduceSync(p.t.Context(), &kgo.Record{Topic: "orders", Value: []byte("y")}).FirstErr())
	sink.end(kgo.TryCommit)
	return &kmsg.EndTxnRequest{TransactionalID: flinkID, ProducerID: id, ProducerEpoch: epoch, Commit: true}
}

func (p *pair) hasOneTailFrom(offset types.Offset) bool {
	tails := p.here.tails()
	return len(tails) == 1 && tails[0].From == offset
}

func TestATailIsSavedAgainOnceAKeptTransactionIsAborted(t *testing.T) {
	withKeptTransactions(t, func(t *testing.T, p *pair, opts []kgo.Opt) {
		p.commitKeptAtKafka(opts)
		await(t, "the unmirrored record is saved", func() bool { return p.hasOneTailFrom(1) })
		await(t, "the transaction has timed out here, and is saved whole", func() bool { return p.hasOneTailFrom(0) })
	})
}

func TestAReturnDoesNotSaveAKeptTransactionThatIsCommittedHereLater(t *testing.T) {
	withKeptTransactions(t, func(t *testing.T, p *pair, opts []kgo.Opt) {
		commit := p.commitKeptAtKafka(opts)
		p.startRecommended(status.ReturnRequest{Rebuild: []string{"orders"}, Renumber: []string{"orders"}})
		time.Sleep(10 * time.Second)
		wantText(t, []string{p.returnStatus().Waiting}, flinkID+" is committed at Kafka and still open here")
		job := p.here.connect(opts...)
		await(t, "the transaction is committed here", func() bool {
			response, err := commit.RequestWith(t.Context(), job)
			return err == nil && response.ErrorCode == 0
		})
		p.awaitEnd(meta.ReturnDone, "")
		if !p.hasOneTailFrom(1) {
			t.Errorf("the vault has:\n%s", p.describeVault())
		}
	})
}
