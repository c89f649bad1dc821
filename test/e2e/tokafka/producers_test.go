package tokafka

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/batch"
)

// connect returns another client of the node.
func (b *node) connect(options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(b.client.Opts(), options...)...)
	check(b.t, err)
	b.t.Cleanup(client.Close)
	return client
}

func TestTheCutoverToANewKafkaWaitsForProducersWithOldIDs(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.loseKafka(nil)
		producer := p.here.connect(kgo.ClientID("checkout"), kgo.RequiredAcks(kgo.AllISRAcks()), kgo.ConnIdleTimeout(10*time.Minute))
		builder := batch.NewBuilder(batch.BuilderOptions{Producer: &batch.Producer{ID: 7}}) // as Kafka would have issued it
		builder.Append(1, nil, []byte("a"))
		raw, err := builder.Build()
		check(t, err)
		write := &kmsg.ProduceRequest{Acks: -1, TimeoutMillis: 1000, Topics: []kmsg.ProduceRequestTopic{{
			Topic: "orders", TopicID: p.orderID(), Partitions: []kmsg.ProduceRequestTopicPartition{{Records: raw}},
		}}}
		_, err = write.RequestWith(t.Context(), producer.SeedBrokers()[0])
		check(t, err)
		request := status.ReturnRequest{To: toNewCluster.To, MoveClients: true}
		if restarts := p.preview(request).Restarts; len(restarts) != 1 || restarts[0].Reason != planrecord.RestartProducerID {
			t.Errorf("the preview names %+v", restarts)
		}
		p.startReturn(request)
		await(t, "the return waits for the producer", func() bool {
			st, _ := p.here.Mirrors().Returns().Status(t.Context(), mirror)
			return strings.Contains(st.Waiting, "would issue again: checkout")
		})
		producer.Close()
		p.awaitEnd(meta.ReturnDone, "")
	})
}

func (p *pair) orderID() [16]byte {
	topic, _ := p.here.Image().TopicByName("orders")
	return topic.ID
}

// initProducer starts an instance, and returns a function with which it begins a transaction, and may commit it.
func (b *node) initProducer(id string) (begin func(commit bool) error) {
	b.t.Helper()
	init := &kmsg.InitProducerIDRequest{TransactionalID: &id, TransactionTimeoutMillis: 600_000, ProducerID: -1, ProducerEpoch: -1}
	instance, err := init.RequestWith(b.t.Context(), b.client)
	check(b.t, err)
	check(b.t, kerr.ErrorForCode(instance.ErrorCode))
	return func(commit bool) error {
		add := &kmsg.AddOffsetsToTxnRequest{
			TransactionalID: id, ProducerID: instance.ProducerID, ProducerEpoch: instance.ProducerEpoch, Group: "g",
		}
		resp, err := add.RequestWith(b.t.Context(), b.client)
		check(b.t, err)
		if resp.ErrorCode != 0 || !commit {
			return kerr.ErrorForCode(resp.ErrorCode)
		}
		end := &kmsg.EndTxnRequest{
			TransactionalID: id, ProducerID: instance.ProducerID, ProducerEpoch: instance.ProducerEpoch, Commit: true,
		}
		ended, err := end.RequestWith(b.t.Context(), b.client)
		check(b.t, err)
		instance.ProducerID, instance.ProducerEpoch = ended.ProducerID, ended.ProducerEpoch
		return kerr.ErrorForCode(ended.ErrorCode)
	}
}

func TestAnInstanceThatWasReplacedHereIsFencedAtKafka(t *testing.T) {
	inBubble(t, layout{here: map[string]string{"mirror.transaction.keep.ids": "two-phase"}}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("orders", 1, week)
		atKafka := map[string]func(commit bool) error{}
		for _, id := range []string{"replaced", "idle", "two-phase", "elsewhere"} {
			atKafka[id] = p.kafka.initProducer(id)
		}
		check(t, atKafka["replaced"](true))
		time.Sleep(time.Second)
		p.startMirror("orders")
		p.failOver()
		for _, id := range []string{"replaced", "two-phase", "elsewhere", "restarted", "new"} {
			p.here.initProducer(id)
		}
		p.kafka.createTopic("other", 1, week)
		time.Sleep(time.Second)
		p.kafka.transact("other", "elsewhere")(true)
		atKafka["restarted"] = p.kafka.initProducer("restarted")
		before, err := p.kafka.admin.DescribeTransactions(t.Context(), "elsewhere")
		check(t, err)
		p.startReturn(status.ReturnRequest{})
		wantText(t, p.awaitEnd(meta.ReturnDone, "").Notes, "because they may have worked there since: elsewhere, restarted.")
		for id, want := range map[string]error{"replaced": kerr.ProducerFenced, "idle": nil, "two-phase": nil, "restarted": nil} {
			if got := atKafka[id](false); got != want {
				t.Errorf("the first instance of %s gets %v, want %v", id, got, want)
			}
		}
		after, err := p.kafka.admin.DescribeTransactions(t.Context(), "elsewhere")
		if err != nil || after["elsewhere"].ProducerEpoch != before["elsewhere"].ProducerEpoch {
			t.Errorf("a producer that works at Kafka went from %+v to %+v: %v", before, after, err)
		}
	})
}

// Flink initializes its producer for each transaction, so one that has run two is another application's.
func TestAReplacedInstanceWithAnIDLikeFlinksIsFenced(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("orders", 1, week)
		ordinary, flink := p.kafka.initProducer("tx-0-1"), p.kafka.initProducer("sink-0-1")
		p.startMirror("orders")
		p.failOver()
		replacement := p.here.initProducer("tx-0-1")
		for range 2 {
			check(t, replacement(true))
			await(t, "the commit is complete", func() bool {
				described, err := p.here.admin.DescribeTransactions(t.Context(), "tx-0-1")
				return err == nil && described["tx-0-1"].State == "CompleteCommit"
			})
		}
		check(t, p.here.initProducer("sink-0-1")(true))
		p.here.initProducer("new-0-1")
		p.startReturn(status.ReturnRequest{})
		wantText(t, p.awaitEnd(meta.ReturnDone, "").Notes, "whose transactions must stay open: sink-0-1.")
		if err := ordinary(false); err != kerr.ProducerFenced {
			t.Errorf("the replaced instance gets %v", err)
		}
		if err := flink(false); err != nil {
			t.Errorf("Flink's producer gets %v", err)
		}
	})
}

func TestAProducerThatMayWorkOnHiddenTopicsIsNotFenced(t *testing.T) {
	inBubble(t, secured, func(t *testing.T, p *pair) {
		p.kafka.createTopic("orders", 1, week)
		p.kafka.hideTopicsExcept("orders")
		p.startMirror("orders")
		p.failOver()
		failedOverAt := time.Now().UnixMilli()
		p.here.initProducer("both")
		await(t, "the clock has passed the failover", func() bool { return time.Now().UnixMilli() > failedOverAt })
		atKafka := p.kafka.initProducer("both")
		check(t, atKafka(true))
		p.startReturn(status.ReturnRequest{})
		wantText(t, p.awaitEnd(meta.ReturnDone, "").Notes, "because they may have worked there since: both.")
		check(t, atKafka(false))
	})
}
