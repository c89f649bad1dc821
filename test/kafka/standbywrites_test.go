//go:build kafka

package kafka_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/status"
	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/kclient"
	"tidemark/test/fixture/must"
)

// keepWriting writes to a topic as a producer that nobody moves. stop returns the values that were acknowledged.
func (r *roundTrip) keepWriting(topic string) (stop func() []string) {
	cl := client(r.t, r.here, kgo.AllowAutoTopicCreation(), kgo.DisableIdempotentWrite(), kgo.MetadataMinAge(10*time.Millisecond))
	ctx, cancel := context.WithCancel(r.ctx)
	var acknowledged []string
	var work sync.WaitGroup
	work.Go(func() {
		pace := time.NewTicker(50 * time.Millisecond)
		defer pace.Stop()
		for n := 0; ctx.Err() == nil; n++ {
			value := fmt.Sprint(topic, "/", n)
			err := cl.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: []byte(value)}).FirstErr()
			if err == nil {
				acknowledged = append(acknowledged, value)
			} else {
				cl.PurgeTopicsFromClient(topic) // as Java's producer does, it accepts a recreated topic
			}
			<-pace.C
		}
	})
	return func() []string {
		cancel()
		cl.Close()
		work.Wait()
		return acknowledged
	}
}

func TestKafkaHasEveryRecordThatTheStandbyAcknowledgedAroundAReturn(t *testing.T) {
	kafka := cluster.Start(t, cluster.Options{RoundTrip: 80 * time.Millisecond})
	r := newRoundTrip(t, kafka.Bootstrap(), 3)
	topics := []string{"a", "b", "c", "d", "e", "f", "g", strings.Repeat("h", 249)}
	for _, topic := range topics {
		createTopic(r.ctx, t, client(t, r.kafka), topic, 1, 1)
		r.write(r.kafka, topic, 0, 1, "mirrored")
	}
	r.mirror("create", "--source", kafka.DistantBootstrap())
	r.awaitStandby(r.kafka, topics...)
	r.mirror("failover", "--yes")
	var stops []func() []string
	for _, topic := range topics {
		r.write(r.kafka, topic, 0, 1, "tail")
		r.write(r.here, topic, 0, 1, "new")
		stops = append(stops, r.keepWriting(topic))
	}

	request := status.ReturnRequest{Rebuild: topics, MoveClients: true}
	plan, err := r.api.PreviewReturn(r.ctx, "standby", request)
	must.NoError(t, err)
	request.Plan = plan.Plan
	_, err = r.api.StartReturn(r.ctx, "standby", request)
	must.NoError(t, err)
	r.awaitReturn("Kafka is the primary", func(st status.ReturnStatus) bool {
		return st.Phase == meta.ReturnMirroring || st.Phase == meta.ReturnDone
	})
	r.awaitStandby(r.kafka, topics...)

	records, err := kclient.Read(r.ctx, r.kafka, kclient.Committed, topics)
	must.NoError(t, err)
	atKafka := map[string]bool{}
	for _, record := range records {
		atKafka[string(record.Value)] = true
	}
	for i, stop := range stops {
		acknowledged, missing := stop(), 0
		for _, value := range acknowledged {
			if !atKafka[value] {
				missing++
			}
		}
		if missing > 0 || len(acknowledged) == 0 {
			t.Errorf("Kafka lacks %d of the %d acknowledged records of %.20s", missing, len(acknowledged), topics[i])
		}
	}
}

func TestTheLongestTopicNameIsRecreatedAtKafka(t *testing.T) {
	kafka := cluster.Start(t, cluster.Options{})
	r, topic := newRoundTrip(t, kafka.Bootstrap(), 3), strings.Repeat("a", 249)
	createTopic(r.ctx, t, client(t, r.kafka), topic, 1, 1)
	r.write(r.kafka, topic, 0, 1, "old")
	r.mirror("create", "--source", r.kafka)
	r.awaitStandby(r.kafka, topic)
	_, err := r.admin(r.kafka).DeleteTopic(r.ctx, topic)
	must.NoError(t, err)
	createTopic(r.ctx, t, client(t, r.kafka), topic, 1, 1)
	r.write(r.kafka, topic, 0, 3, "new")
	r.awaitStandby(r.kafka, topic)
	r.mirror("failover", "--yes")
	r.requireEqual(r.read(r.kafka, topic), r.read(r.here, topic))
}
