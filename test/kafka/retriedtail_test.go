//go:build kafka

package kafka_test

import (
	"fmt"
	"testing"
	"time"

	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/relay"
)

// TestAReturnDoublesNoRetry has producers of three libraries write a tail to topics with LogAppendTime. They get no
// response to its end, and send that to the standby again.
func TestAReturnDoublesNoRetry(t *testing.T) {
	front := relay.Start(t)
	kafka := cluster.Start(t, cluster.Options{Advertised: []int{front.Port()}})
	front.Point(fmt.Sprintf("127.0.0.1:%d", kafka.Node(1).Port))
	g := newGuestTrip(t, kafka, 1)
	source := client(t, g.kafka)
	var topics []string
	for _, r := range retriers {
		topics = append(topics, "stamped-"+r.name)
		createTopic(g.ctx, t, source, "stamped-"+r.name, 1, 1, "message.timestamp.type", "LogAppendTime")
	}
	g.mirror("create", "--source", g.kafka)
	g.awaitStandby(g.kafka, topics...)
	g.mirror("failover", "--yes")

	sends, finishes := make([]func(string), len(retriers)), make([]func() error, len(retriers))
	for i, r := range retriers {
		sends[i], finishes[i] = r.start(g.ctx, t, front.Addr(), topics[i])
	}
	sendPart := func(part int) {
		for n := part * retryPart; n < (part+1)*retryPart; n++ {
			for _, send := range sends {
				send(retryValue(n))
			}
		}
	}
	sendPart(0)
	awaitEnds(g.ctx, t, source, topics, func(end int64) bool { return end == retryPart })
	eventually(t, time.Minute, "the first part is acknowledged", func() error {
		if n := front.Pending(); n > 0 {
			return fmt.Errorf("%d requests have no response", n)
		}
		return nil
	})
	front.HoldProduceAnswers()
	sendPart(1)
	awaitEnds(g.ctx, t, source, topics, func(end int64) bool { return end > retryPart })
	front.Point(g.here)
	sendPart(2)
	for _, finish := range finishes {
		must.NoError(t, finish())
	}

	g.follow()
	for topic, end := range ends(g.ctx, t, source, topics...) {
		if end != retryTotal {
			t.Errorf("%s has %d records, want %d", topic, end, retryTotal)
		}
	}
	g.goBack(0, "No unmirrored record is left", "--status")
}
