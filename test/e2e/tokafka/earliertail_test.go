package tokafka

import (
	"testing"
	"time"

	"tidemark/internal/mirror/role/rewind"
)

func TestAnEarlierFailoversTailNeedsAChoiceOnlyWhileItIsOwed(t *testing.T) {
	t.Parallel()
	for name, watchMs := range map[string]string{"watched": "5000", "not watched": "-1"} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, layout{here: map[string]string{"mirror.watch.source.ms": watchMs}}, func(t *testing.T, p *pair) {
				p.kafka.createTopic("in", 1, week)
				p.kafka.createTopic("orders", 1, week)
				p.kafka.produce("in", "1", "2")
				p.kafka.commit("readers", "in", 1)
				p.startMirror("in", "orders")
				time.Sleep(time.Minute)
				_, err := p.here.Mirrors().Failover(t.Context(), mirror, []string{"orders"})
				check(t, err)
				p.kafka.produce("orders", "tail")
				time.Sleep(3 * time.Minute)
				p.kafka.commit("readers", "in", 2)
				p.awaitMirrored("in")
				choice := func() error { return p.here.Mirrors().Rewinds().Check(t.Context(), rewind.Scope{Mirror: mirror}) }
				await(t, "the tail needs a choice", func() bool { return choice() != nil })
				if name == "not watched" { // nothing shows whether there is a tail
					return
				}
				p.replayHere(p.here.tails()[0])
				await(t, "the ledger has the replay", func() bool { return p.situation().Waiting == 0 })
				time.Sleep(10 * time.Second)
				check(t, choice())
			})
		})
	}
}
