package tokafka

import (
	"errors"
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/status"
)

// learnsPrimary requests metadata as a producer does, and reports whether the response names another cluster.
func (p *pair) learnsPrimary(broker *kgo.Broker) bool {
	req := &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new("orders")}}}
	resp, err := req.RequestWith(p.t.Context(), broker)
	check(p.t, err)
	if leader := resp.Topics[0].Partitions[0].Leader; leader != -1 {
		p.t.Errorf("the former primary names the leader %d", leader)
	}
	named := resp.Brokers[0]
	if named.NodeID == int32(p.here.NodeID()) {
		p.t.Error("a consumer would ask again on the connection of its fetches, each of which closes it")
	}
	return fmt.Sprint(named.Host, ":", named.Port) != standbyAddress
}

func TestJavaLearnsOfKafkaOnlyWhenNoBatchIsInFlightHere(t *testing.T) {
	inBubble(t, distantWithHook(t), func(t *testing.T, p *pair) {
		p.mirrorSmallTopics("orders")
		p.failOver()
		p.startReturn(status.ReturnRequest{})
		p.awaitEnd(meta.ReturnDone, "")

		java := p.as("apache-kafka-java")
		partial := &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new("new")}}}
		_, err := partial.RequestWith(t.Context(), java) // it leaves the leaders of orders in force
		check(t, err)
		if p.learnsPrimary(java) {
			t.Fatal("the response that stops Java's writes already names Kafka")
		}
		find := &kmsg.FindCoordinatorRequest{CoordinatorKeys: []string{"billing"}}
		found, err := find.RequestWith(t.Context(), java)
		check(t, err)
		if code := found.Coordinators[0].ErrorCode; code != kerr.CoordinatorNotAvailable.Code {
			t.Errorf("a consumer's request between the steps gets the code %d", code)
		}

		began := time.Now()
		_, err = p.produceRequest(1, "orders").RequestWith(t.Context(), p.as("apache-kafka-java"))
		if took := time.Since(began); !errors.Is(err, io.EOF) || took > 100*time.Millisecond {
			t.Errorf("the batches on another connection are in flight for %s, and then get %v", took, err)
		}
		if !p.learnsPrimary(java) || time.Since(began) < time.Second {
			t.Errorf("the second response must name Kafka once batches in transit have arrived; it took %s", time.Since(began))
		}
		began = time.Now()
		_, err = p.produceRequest(1, "orders").RequestWith(t.Context(), java)
		if took := time.Since(began); err == nil || took > 100*time.Millisecond {
			t.Errorf("a batch behind that response is in flight for %s, and then gets %v", took, err)
		}
		for _, software := range []string{"librdkafka", "kgo"} {
			if !p.learnsPrimary(p.as(software)) {
				t.Errorf("%s waits for its batches by itself, but is kept here", software)
			}
		}
	})
}
