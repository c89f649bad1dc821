package tokafka

import (
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/batch"
	"tidemark/test/fixture/relay"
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
		check(t, sendAsProducer7(t.Context(), producer.SeedBrokers()[0], p.orderID(), "a"))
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

// sendAsProducer7 writes the first batch of a producer to orders, with an id that Kafka could have issued.
func sendAsProducer7(ctx context.Context, to kmsg.Requestor, id [16]byte, value string) error {
	builder := batch.NewBuilder(batch.BuilderOptions{Producer: &batch.Producer{ID: 7}})
	builder.Append(types.Millis(time.Now().UnixMilli()), nil, []byte(value))
	raw, err := builder.Build()
	if err != nil {
		return err
	}
	write := &kmsg.ProduceRequest{Acks: -1, TimeoutMillis: 1000, Topics: []kmsg.ProduceRequestTopic{{
		Topic: "orders", TopicID: id, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: raw}},
	}}}
	r, err := write.RequestWith(ctx, to)
	return errorOf(err, func() int16 { return r.Topics[0].Partitions[0].ErrorCode })
}

func TestANewKafkaIssuesNoIDOfAnIdleProducer(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.loseKafka(nil)
		idle := p.here.connect()
		check(t, sendAsProducer7(t.Context(), idle.SeedBrokers()[0], p.orderID(), "a"))
		idle.Close()
		var next atomic.Int64 // Kafka counts up from zero
		respondTo(p, kmsg.InitProducerID, func(r *kmsg.InitProducerIDRequest) kmsg.Response {
			response := r.ResponseKind().(*kmsg.InitProducerIDResponse)
			response.ProducerID = next.Add(1) - 1
			if response.ProducerID%1000 == 999 {
				response.ProducerID, response.ErrorCode = -1, kerr.CoordinatorLoadInProgress.Code
			}
			return response
		})
		p.startReturn(status.ReturnRequest{To: toNewCluster.To, MoveClients: true})
		p.awaitEnd(meta.ReturnDone, "")
		if next.Load() <= 10_007 {
			t.Errorf("Kafka issues the id %d next", next.Load())
		}
	})
}

func TestAMoveIsBlockedIfNoRecordShowsTheOldProducerIDs(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.loseKafka(nil)
		check(t, sendAsProducer7(t.Context(), p.here.connection(), p.orderID(), "a"))
		p.here.deleteRecords("orders", 1)
		wantText(t, p.preview(toNewCluster).Blockers, "--accept old-producer-ids")
		p.startReturn(status.ReturnRequest{To: toNewCluster.To, Accept: []string{"old-producer-ids"}})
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

func TestAReplacedInstanceWithAnIDLikeFlinksIsFenced(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("orders", 1, week)
		old := []func(commit bool) error{p.kafka.initProducer("tx-0-1"), p.kafka.initProducer("tx-0-2")}
		p.startMirror("orders")
		p.failOver()
		check(t, p.here.initProducer("tx-0-1")(true))
		p.here.initProducer("tx-0-2")
		p.startReturn(status.ReturnRequest{})
		p.awaitEnd(meta.ReturnDone, "")
		for i, begin := range old {
			if err := begin(false); err != kerr.ProducerFenced {
				t.Errorf("the replaced instance %d gets %v", i, err)
			}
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

func TestACopyLeavesTheVerificationOfKafkasOtherProducersOn(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("orders", 1, week)
		p.kafka.transact("orders", "moved")(true)
		time.Sleep(time.Second)
		p.startMirror("orders")
		p.failOver()
		p.here.transact("orders", "a")(true)
		p.kafka.createTopic("other", 1, week)
		p.verifyTransactions()
		if plan := p.preview(status.ReturnRequest{}); len(plan.Settings) != 1 {
			t.Errorf("without other producers, the plan changes %v: %q", plan.Settings, plan.Message)
		}
		time.Sleep(time.Second)
		p.kafka.transact("other", "elsewhere")(true)
		if plan := p.preview(status.ReturnRequest{}); len(plan.Settings) > 0 || plan.Plan == "" {
			t.Errorf("with another producer, the plan %q changes %v", plan.Plan, plan.Settings)
		}
		if plan := p.preview(status.ReturnRequest{Accept: []string{"unverified-transactions"}}); len(plan.Settings) != 1 {
			t.Errorf("once that is accepted, the plan changes %v", plan.Settings)
		}
	})
}

// verifyTransactions makes Kafka show the setting that protects from hanging transactions, and let it be turned off.
func (p *pair) verifyTransactions() {
	p.front.Intercept(func(key kmsg.Key, decode func() (kmsg.Request, error)) relay.Treatment {
		if key != kmsg.DescribeConfigs && key != kmsg.IncrementalAlterConfigs {
			return relay.Treatment{}
		}
		request, _ := decode() // Kafka rejects a malformed one
		switch r := request.(type) {
		case *kmsg.DescribeConfigsRequest:
			if first := r.Resources[0]; slices.Equal(first.ConfigNames, []string{writeback.Verification}) {
				response := r.ResponseKind().(*kmsg.DescribeConfigsResponse)
				response.Resources = []kmsg.DescribeConfigsResponseResource{{
					ResourceType: first.ResourceType, ResourceName: first.ResourceName,
					Configs: []kmsg.DescribeConfigsResponseResourceConfig{
						{Name: writeback.Verification, Value: new("true"), Source: kmsg.ConfigSourceDefaultConfig},
					},
				}}
				return relay.Treatment{Response: response}
			}
		case *kmsg.IncrementalAlterConfigsRequest:
			if first := r.Resources[0]; first.Configs[0].Name == writeback.Verification {
				response := r.ResponseKind().(*kmsg.IncrementalAlterConfigsResponse)
				response.Resources = []kmsg.IncrementalAlterConfigsResponseResource{{ResourceType: first.ResourceType}}
				return relay.Treatment{Response: response}
			}
		}
		return relay.Treatment{}
	})
}
