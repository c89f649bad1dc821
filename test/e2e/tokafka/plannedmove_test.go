package tokafka

import (
	"errors"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/batch"
	"tidemark/test/fixture/relay"
)

// as returns a connection to the standby that claims to be from a client library.
func (p *pair) as(software string) *kgo.Broker {
	client, err := kgo.NewClient(append(p.here.client.Opts(), kgo.SoftwareNameAndVersion(software, "1"))...)
	check(p.t, err)
	p.t.Cleanup(client.Close)
	return client.SeedBrokers()[0]
}

// produceRequest has one idempotent batch for each topic.
func (p *pair) produceRequest(sequence int32, topics ...string) *kmsg.ProduceRequest {
	req := &kmsg.ProduceRequest{}
	for _, name := range topics {
		var b batch.Builder
		b.Reset(batch.BuilderOptions{Producer: &batch.Producer{ID: 7, BaseSequence: sequence}})
		b.Append(p.here.Now(), nil, []byte("x"))
		raw, err := b.Build()
		check(p.t, err)
		topic, _ := p.here.Image().TopicByName(name)
		req.Topics = append(req.Topics, kmsg.ProduceRequestTopic{Topic: name, TopicID: topic.ID,
			Partitions: []kmsg.ProduceRequestTopicPartition{{Records: raw}}})
	}
	return req
}

// writeTo sends a produceRequest, and returns the errors of its batches.
func (p *pair) writeTo(broker *kgo.Broker, sequence int32, topics ...string) (results []error) {
	resp, err := p.produceRequest(sequence, topics...).RequestWith(p.t.Context(), broker)
	check(p.t, err)
	for _, t := range resp.Topics {
		results = append(results, kerr.ErrorForCode(t.Partitions[0].ErrorCode))
	}
	return results
}

func (p *pair) mirrorSmallTopics(topics ...string) {
	for _, topic := range topics {
		p.kafka.createTopic(topic, 1, week)
		p.kafka.produce(topic, "a")
	}
	p.startMirror(topics...)
}

// distantWithHook has a cutover that takes seconds.
func distantWithHook(t *testing.T) layout {
	l := withHook(t)
	l.delay = 200 * time.Millisecond
	return l
}

func TestEachLibraryIsSentToKafkaInAWayThatItSurvives(t *testing.T) {
	inBubble(t, distantWithHook(t), func(t *testing.T, p *pair) {
		p.mirrorSmallTopics("orders")
		p.failOver()
		check(t, p.writeTo(p.as("librdkafka"), 0, "orders")[0])
		expect := func(software string, sequence int32, want error) {
			t.Helper()
			if got := p.writeTo(p.as(software), sequence, "orders")[0]; !errors.Is(got, want) {
				t.Errorf("sequence %d of %s gets %v, want %v", sequence, software, got, want)
			}
		}
		p.startReturn(status.ReturnRequest{})
		p.awaitFence()
		expect("librdkafka", 0, nil) // a retry
		expect("librdkafka", 1, kerr.UnknownProducerID)
		if p.operation().Committed() {
			t.Error("the responses have waited until the hook could close their connections")
		}
		p.awaitEnd(meta.ReturnDone, "")
		p.kafka.wantRecords("orders", "a", "x")
		expect("librdkafka", 1, kerr.UnknownProducerID)
		expect("librdkafka", 0, kerr.NotLeaderForPartition) // it has started again
		expect("kgo", 1, kerr.UnknownProducerID)

		find := &kmsg.FindCoordinatorRequest{CoordinatorType: 1, CoordinatorKeys: []string{"billing"}}
		if _, err := find.RequestWith(t.Context(), p.as("apache-kafka-java")); !errors.Is(err, io.EOF) {
			t.Errorf("Java's producer gets %v, but requests metadata only after a disconnection", err)
		}
	})
}

func TestAFenceDoesNotDelayTheAcknowledgementOfAnotherPartition(t *testing.T) {
	inBubble(t, distantWithHook(t), func(t *testing.T, p *pair) {
		p.mirrorSmallTopics("events", "orders")
		p.failOver()
		p.startReturn(status.ReturnRequest{Topics: []string{"orders"}})
		p.awaitFence()
		results := p.writeTo(p.as("apache-kafka-java"), 0, "events", "orders")
		if results[0] != nil || !errors.Is(results[1], kerr.NotLeaderForPartition) || p.operation().Committed() {
			t.Errorf("the results %v came in the phase %s", results, p.operation().Phase)
		}
		p.awaitEnd(meta.ReturnDone, "")
	})
}

func TestThePurgesOfStreamsCauseNoErrorAndNoWarning(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		const topic = "app-by-customer-repartition"
		p.mirrorSmallTopics(topic)
		p.failOver()
		p.here.produce(topic, "b", "c")
		p.here.deleteRecords(topic, 1)
		for _, n := range p.preview(status.ReturnRequest{}).Findings {
			if n.Severity == note.Warning || n.Severity == note.Loss {
				t.Errorf("the preview has %+v", n)
			}
		}
		p.startReturn(status.ReturnRequest{CopyOnly: true})
		p.here.deleteRecords(topic, 3)
		p.startReturn(status.ReturnRequest{})
		p.awaitEnd(meta.ReturnDone, "")
		p.kafka.wantRecords(topic, "a", "b", "c")
	})
}

func TestASwitchoverReportsALossOnlyIfKafkaHasMoreThanAborts(t *testing.T) {
	t.Parallel()
	for late, isLoss := range map[string]bool{"abort": false, "commit": true, "record": true} {
		t.Run(late, func(t *testing.T) {
			inBubble(t, withHook(t), func(t *testing.T, p *pair) {
				p.mirrorSmallTopics("orders")
				end := p.kafka.transact("orders", "sink-0-0") // Flink's stays open
				p.awaitMirrored("orders")
				var wasLate atomic.Bool
				afterPromotion := func() {
					if wasLate.Swap(true) {
						return
					}
					end(late == "commit")
					if late == "record" {
						p.kafka.produce("orders", "late")
					}
				}
				p.front.Intercept(func(key kmsg.Key, _ func() (kmsg.Request, error)) relay.Treatment {
					if key == kmsg.ListOffsets && p.here.isWritable("orders") {
						afterPromotion()
					}
					return relay.Treatment{}
				})
				st, err := p.here.Mirrors().Switchover(t.Context(), mirror, status.SwitchoverRequest{SkipFence: late == "record"})
				check(t, err)
				if _, kafkaEnd := p.kafka.bounds("orders"); kafkaEnd < 3 {
					t.Fatal("Kafka has written nothing after the promotion")
				}
				if text := strings.Join(st.Message, "\n"); strings.Contains(text, "SOURCE_MOVED") != isLoss {
					t.Error(text)
				}
			})
		})
	}
}

func TestASwitchoverNamesThePartitionsThatItsFinalCheckHasMissed(t *testing.T) {
	inBubble(t, withHook(t), func(t *testing.T, p *pair) {
		p.mirrorSmallTopics("orders")
		p.front.Intercept(func(key kmsg.Key, decode func() (kmsg.Request, error)) relay.Treatment {
			request, err := decode()
			if err != nil || key != kmsg.ListOffsets || !p.here.isWritable("orders") {
				return relay.Treatment{}
			}
			response := request.ResponseKind().(*kmsg.ListOffsetsResponse)
			response.Topics = []kmsg.ListOffsetsResponseTopic{{Topic: "orders",
				Partitions: []kmsg.ListOffsetsResponseTopicPartition{{ErrorCode: kerr.NotLeaderForPartition.Code}}}}
			return relay.Treatment{Response: response}
		})
		st, err := p.here.Mirrors().Switchover(t.Context(), mirror, status.SwitchoverRequest{})
		check(t, err)
		if text := strings.Join(st.Message, "\n"); !strings.Contains(text, "has not reported the log end of orders-0") {
			t.Error(text)
		}
	})
}
