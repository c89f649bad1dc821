package tokafka

import (
	"context"
	"fmt"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/mirror/status"
	"tidemark/test/fixture/relay"
)

// beginAtKafka writes a record to each topic in a transaction that would stay open for ten minutes.
func (p *pair) beginAtKafka(topics ...string) *kgo.Client {
	options := p.kafka.options
	dial := func(ctx context.Context, _, to string) (net.Conn, error) { return options.DialPeer(ctx, to) }
	producer, err := kgo.NewClient(kgo.SeedBrokers(p.kafka.client.OptValue(kgo.SeedBrokers).([]string)...), kgo.Dialer(dial),
		kgo.TransactionalID("billing"), kgo.TransactionTimeout(10*time.Minute))
	check(p.t, err)
	p.t.Cleanup(producer.Close)
	check(p.t, producer.BeginTransaction())
	for _, topic := range topics {
		check(p.t, producer.ProduceSync(p.t.Context(), &kgo.Record{Topic: topic, Value: []byte("open")}).FirstErr())
	}
	return producer
}

func TestAProducerThatBypassesTheCutCannotCommitAfterTheSwitchover(t *testing.T) {
	inBubble(t, withHook(t), func(t *testing.T, p *pair) {
		p.mirrorSmallTopics("orders")
		producer := p.beginAtKafka("orders")
		p.awaitMirrored("orders")
		st, err := p.switchOverWith(status.SwitchoverRequest{})
		check(t, err)
		if producer.EndTransaction(t.Context(), kgo.TryCommit) == nil {
			t.Error("Kafka has committed a transaction that is aborted here")
		}
		wantText(t, st.Message, "were aborted there: billing")
		_, atKafka := p.kafka.bounds("orders")
		if _, here := p.here.bounds("orders"); here != atKafka {
			t.Errorf("the log ends at %d here, and at %d at Kafka", here, atKafka)
		}
	})
}

func TestASwitchoverWaitsForATransactionThatItMayNotAbort(t *testing.T) {
	inBubble(t, withHook(t), func(t *testing.T, p *pair) {
		p.mirrorSmallTopics("orders")
		producer := p.beginAtKafka("orders")
		p.awaitMirrored("orders")
		p.front.Intercept(func(key kmsg.Key, decode func() (kmsg.Request, error)) relay.Treatment {
			request, err := decode()
			if err != nil || key != kmsg.InitProducerID {
				return relay.Treatment{}
			}
			response := request.ResponseKind().(*kmsg.InitProducerIDResponse)
			response.ErrorCode = kerr.TransactionalIDAuthorizationFailed.Code
			return relay.Treatment{Response: response}
		})
		_, err := p.switchOverWith(status.SwitchoverRequest{TimeoutMs: 10_000})
		wantText(t, []string{fmt.Sprint(err)}, "has Write on them")
		check(t, producer.EndTransaction(t.Context(), kgo.TryCommit))
	})
}

func TestAMigrationWaitsForTheOldClustersTransactions(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.mirrorSmallTopics("orders")
		producer := p.beginAtKafka("orders")
		p.failOver()
		p.startKafka(newAddress, newBehindRelay, nil)
		_, err := p.here.Mirrors().Returns().Fence(t.Context(), mirror, status.FenceRequest{})
		check(t, err)
		wantText(t, p.preview(toNewCluster).Blockers, "can still commit")
		check(t, producer.EndTransaction(t.Context(), kgo.TryCommit))
		await(t, "nothing blocks the migration", func() bool { return len(p.preview(toNewCluster).Blockers) == 0 })
	})
}

func TestACommitWithAnUnreadDecisionIsNotKeptWithoutItsUndiscoveredPart(t *testing.T) {
	inBubble(t, layout{here: map[string]string{"mirror.metadata.refresh.ms": "3600000"}}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("orders", 1, week)
		p.kafka.transact("orders", "whole")(true)
		p.kafka.commit("readers", "orders", 1)
		p.startMirror("orders")
		time.Sleep(10 * time.Second)
		state, _ := p.kafka.Image().TopicByName("__transaction_state")
		isState := func(t kmsg.FetchRequestTopic) bool { return t.TopicID == state.ID || t.Topic == state.Record.Name }
		p.front.Intercept(func(key kmsg.Key, decode func() (kmsg.Request, error)) relay.Treatment {
			request, err := decode()
			isFetch := err == nil && key == kmsg.Fetch
			return relay.Treatment{Drop: isFetch && slices.ContainsFunc(request.(*kmsg.FetchRequest).Topics, isState)}
		})
		p.kafka.createTopic("new", 1, week)
		check(t, p.beginAtKafka("orders", "new").EndTransaction(t.Context(), kgo.TryCommit))
		time.Sleep(3 * time.Second)
		if _, end := p.here.bounds("orders"); end != 4 || p.here.hasTopic("new") {
			t.Fatalf("orders ends at %d here, or the mirror has found the new topic", end)
		}
		p.front.Point("127.0.0.1:1")
		_, err := p.here.Mirrors().FailoverConsistent(t.Context(), mirror, nil, "")
		check(t, err)
		topic, _ := p.here.Image().TopicByName("orders")
		rec, _ := p.here.Image().Partition(topic.ID, 0)
		if made := rec.LastPromotion().LogEnd; made != 3 {
			t.Errorf("orders has failed over at %d, and not before the second commit marker", made)
		}
	})
}
