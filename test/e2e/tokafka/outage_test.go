package tokafka

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/status"
	"tidemark/test/fixture/relay"
)

// failOverAfter fails over once Kafka has been unreachable for a while.
func (p *pair) failOverAfter(outage time.Duration) {
	p.front.Intercept(func(kmsg.Key, func() (kmsg.Request, error)) relay.Treatment { return relay.Treatment{Drop: true} })
	time.Sleep(outage)
	p.failOver()
	p.endFaults()
}

// beginShortLived mirrors three records with a retention of two minutes, of which readers has read one.
func (p *pair) beginShortLived() {
	p.kafka.createTopic("orders", 1, map[string]string{"retention.ms": "120000"})
	p.kafka.produce("orders", "a", "b", "c")
	p.kafka.commit("readers", "orders", 1)
	p.startMirror("orders")
}

func TestRecordsThatOutlivedAnOutageBlockAReturn(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.beginShortLived()
		p.failOverAfter(130 * time.Second)
		for _, r := range []status.ReturnRequest{{}, {Rebuild: []string{"orders"}}} {
			wantText(t, p.preview(r).Blockers, "--accept unread-records:orders")
		}
		accepted := status.ReturnRequest{Accept: []string{"unread-records:orders"}}
		wantText(t, p.preview(accepted).Message, "3 records")
		p.startReturn(accepted)
		p.awaitEnd(meta.ReturnDone, "")
	})
}

func TestRecordsThatOutlivedAnOutageMayExpireOnceTheyAreRead(t *testing.T) {
	inBubble(t, layout{}, func(_ *testing.T, p *pair) {
		p.beginShortLived()
		p.failOverAfter(130 * time.Second)
		p.here.commit("readers", "orders", 3)
		p.startReturn(status.ReturnRequest{})
		p.awaitEnd(meta.ReturnDone, "")
	})
}

func TestRecordsThatOutlivedAnOutageBlockNoReturnWithoutAGroupThatMissesThem(t *testing.T) {
	t.Parallel()
	for name, hasGroup := range map[string]bool{"no group": false, "a group that has long stopped": true} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, layout{}, func(_ *testing.T, p *pair) {
				p.kafka.createTopic("orders", 1, map[string]string{"retention.ms": "120000"})
				p.kafka.produce("orders", "ancient")
				if hasGroup {
					p.kafka.commit("readers", "orders", 0)
				}
				time.Sleep(100 * time.Second)
				p.kafka.produce("orders", "outlived")
				time.Sleep(100 * time.Second)
				p.kafka.produce("orders", "recent")
				p.kafka.deleteRecords("orders", 1)
				p.startMirror("orders")
				p.failOverAfter(60 * time.Second)
				p.startReturn(status.ReturnRequest{})
				p.awaitEnd(meta.ReturnDone, "")
			})
		})
	}
}

func TestABriefOutageDoesNotBlockAReturn(t *testing.T) {
	inBubble(t, layout{}, func(_ *testing.T, p *pair) {
		began := time.Now()
		p.beginShortLived()
		p.failOverAfter(3 * time.Second)
		time.Sleep(time.Until(began.Add(121 * time.Second)))
		p.startReturn(status.ReturnRequest{})
		p.awaitEnd(meta.ReturnDone, "")
	})
}
