package tokafka

import (
	"testing"
	"time"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/report/situation"
	"tidemark/internal/mirror/status"
)

func TestASavedTailIsOwedOnceKafkaNoLongerHasIt(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		layout layout
		lose   func(*pair)
	}{
		"it is deleted":       {layout{threeNodes: true}, func(p *pair) { p.kafka.deleteRecords("orders", 2) }},
		"its start is gone":   {layout{}, func(p *pair) { p.kafka.deleteRecords("orders", 1) }},
		"a crash has lost it": {neverSyncs, (*pair).cutKafkasPower},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, c.layout, func(t *testing.T, p *pair) {
				p.kafka.createTopic("orders", 1, week)
				p.startMirror("orders")
				p.failOver()
				p.kafka.produce("orders", "tail", "later tail")
				p.here.produce("orders", "new")
				_, err := p.here.Mirrors().Returns().SaveTail(t.Context(), mirror, status.SaveTailRequest{})
				check(t, err)
				time.Sleep(time.Second)
				c.lose(p)
				p.startRecommended(status.ReturnRequest{Append: []string{"orders"}, NoDeliver: true})
				p.awaitEnd(meta.ReturnDone, "")
				p.wantLeft("orders")
				st := p.returnStatus()
				left, command := situation.Recovery(&st)
				wantText(t, []string{left}, "The vault has 2 records of orders")
				wantText(t, []string{command}, "tidemark vault replay --return")
				if out := p.replayLeft("orders"); out.Replayed+out.Present != 2 {
					t.Errorf("the replay has not recovered both records: %+v", out.Result)
				}
			})
		})
	}
}

func TestAnAppendDeliversAllOfASavedTailThatKafkaHasPartlyDeleted(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("orders", 1, week)
		p.kafka.produce("orders", "a")
		p.kafka.commit("readers", "orders", 1)
		p.startMirror("orders")
		p.failOver()
		p.kafka.produce("orders", "tail", "later tail")
		p.here.produce("orders", "new")
		p.here.commit("readers", "orders", 2)
		_, err := p.here.Mirrors().Returns().SaveTail(t.Context(), mirror, status.SaveTailRequest{})
		check(t, err)
		p.kafka.deleteRecords("orders", 2)
		p.startRecommended(status.ReturnRequest{Append: []string{"orders"}})
		p.awaitEnd(meta.ReturnDone, "")
		p.kafka.wantRecords("orders", "later tail", "new", "tail", "later tail")
		p.wantNothingOwed()
	})
}
