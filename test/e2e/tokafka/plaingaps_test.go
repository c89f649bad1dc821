package tokafka

import (
	"slices"
	"testing"
	"time"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/logread"
)

func (b *node) wantNoMarkers(topic string) {
	b.t.Helper()
	p, _ := b.PartitionByName(topic, 0)
	view := p.Log().View()
	for next := view.LogStart; next < view.LogEnd; {
		raw, err := logread.ReadIntact(p.Log(), nil, next, view.LogEnd, 1<<20)
		check(b.t, err)
		for it := batch.Iterate(raw); it.Next(); next = it.Header.NextOffset() {
			if it.Header.IsTransactional() {
				b.t.Fatalf("offset %d of %s belongs to a transaction", it.Header.BaseOffset, topic)
			}
		}
	}
}

func TestARebuiltTopicWithoutTransactionsGetsNoMarker(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		written := p.stayWithBusyKeys(map[string]string{"max.compaction.lag.ms": "1000"})
		for _, value := range []string{"later", "last"} {
			time.Sleep(10 * time.Millisecond)
			p.here.produce("state", value)
		}
		want := p.here.records("state")
		if len(want) > written/3 {
			t.Fatalf("%d of %d records are left", len(want), written)
		}
		_, end := p.here.bounds("state")
		p.startReturn(status.ReturnRequest{Rebuild: []string{"state"}})
		p.awaitEnd(meta.ReturnDone, "")
		p.kafka.wantNoMarkers("state")
		if _, got := p.kafka.bounds("state"); got != end || !slices.Equal(p.kafka.records("state"), want) {
			t.Errorf("Kafka's log ends at %d instead of %d, and has %.10q", got, end, p.kafka.records("state"))
		}
	})
}

func TestAPreviewNamesFirstMarkersAndKeepsTheOffsets(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.stayWithBusyKeys(map[string]string{"max.compaction.lag.ms": "1000"})
		asked := p.preview(status.ReturnRequest{})
		wantText(t, asked.Message, "segmentio/kafka-go takes a marker for a message")
		if asked.Plan == "" || asked.Recommendation != nil {
			t.Fatalf("the plan is %q, and the recommendation %+v", asked.Plan, asked.Recommendation)
		}
		p.startReturn(status.ReturnRequest{Renumber: []string{"state"}})
		p.awaitEnd(meta.ReturnDone, "")
		p.kafka.wantNoMarkers("state")
	})
}
