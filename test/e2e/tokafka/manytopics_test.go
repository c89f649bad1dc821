package tokafka

import (
	"fmt"
	"testing"
	"time"

	"tidemark/internal/mirror/status"
)

// Kafka validates the settings of each topic with three requests.
func TestPreviewOfManyTopicsSharesItsRoundTrips(t *testing.T) {
	const topics, roundTrip = 100, 80 * time.Millisecond
	inBubble(t, layout{delay: roundTrip / 2}, func(t *testing.T, p *pair) {
		var names []string
		for i := range topics {
			name := fmt.Sprint("orders-", i)
			names = append(names, name)
			p.kafka.createTopic(name, 1, week)
			p.kafka.produce(name, "a")
		}
		p.startMirror(names...)
		p.failOver()
		for _, name := range names {
			p.here.produce(name, "b")
		}
		began := time.Now()
		plan := p.preview(status.ReturnRequest{})
		if took := time.Since(began); took > 2*topics*roundTrip {
			t.Errorf("the preview took %s", took)
		}
		if len(plan.Topics) != topics || len(plan.Blockers) > 0 {
			t.Errorf("the plan has %d topics and the blockers %q", len(plan.Topics), plan.Blockers)
		}
	})
}
