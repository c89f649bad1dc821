package tokafka

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/status"
)

// haltAfterClearingAnOffset leaves a return halted whose cutover has committed -1 over the offset 2 of a group.
func (p *pair) haltAfterClearingAnOffset() {
	p.kafka.createTopic("orders", 1, week)
	p.kafka.produce("orders", "a", "b", "c")
	p.kafka.commit("readers", "orders", 2)
	p.startMirror("orders")
	p.failOver()
	p.here.commit("readers", "orders", -1)
	respondTo(p, kmsg.OffsetFetch, func(r *kmsg.OffsetFetchRequest) kmsg.Response {
		if p.operation().Phase != meta.ReturnDraining {
			return nil
		}
		return r.ResponseKind() // the committed offsets cannot be read back
	})
	p.startReturn(status.ReturnRequest{})
	await(p.t, "the cutover times out", func() bool {
		return p.operation().HaltCode == meta.HaltTimeout && p.operation().Phase == meta.ReturnVerifying
	})
	p.kafka.wantOffset("readers", "orders", -1)
}

func TestAnAbortPutsBackAnOffsetThatTheCutoverHasCleared(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.haltAfterClearingAnOffset()
		check(t, p.abortReturn(false))
		p.awaitEnd(meta.ReturnAborted, "")
		p.kafka.wantOffset("readers", "orders", 2)
	})
}

func TestAnAbortPutsNoOffsetBackForATopicThatKafkaHasDeleted(t *testing.T) {
	t.Parallel()
	for name, recreated := range map[string]bool{"deleted": false, "recreated": true} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, layout{}, func(t *testing.T, p *pair) {
				p.haltAfterClearingAnOffset()
				p.kafka.deleteTopic("orders")
				if recreated {
					p.kafka.createTopic("orders", 1, week)
				}
				check(t, p.abortReturn(false))
				p.awaitEnd(meta.ReturnAborted, "")
				p.kafka.wantOffset("readers", "orders", -1)
			})
		})
	}
}

func TestTheNextReturnGivesBackTheOffsetsThatAForcedAbortHasLost(t *testing.T) {
	t.Parallel()
	for name, next := range map[string]status.ReturnRequest{"continued": {}, "rebuilt again": {Rebuild: []string{"orders"}}} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, layout{}, func(t *testing.T, p *pair) {
				p.stayWithOrders(nil)
				p.kafka.commit("only-at-kafka", "orders", 1)
				wait := p.loseKafkaIn(meta.ReturnCopying)
				p.startReturn(status.ReturnRequest{Rebuild: []string{"orders"}})
				wait()
				check(t, p.abortReturn(true))
				await(t, "the abort ends", func() bool { return p.operation().Phase == meta.ReturnAborted })
				p.endFaults()
				p.kafka.wantOffset("only-at-kafka", "orders", -1)
				p.startReturn(next)
				p.awaitEnd(meta.ReturnDone, "")
				p.kafka.wantOffset("only-at-kafka", "orders", 1)
			})
		})
	}
}
