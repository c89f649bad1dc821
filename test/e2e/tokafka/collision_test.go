package tokafka

import (
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/status"
)

// stayWithANamesake replaces a topic with one that Kafka cannot have at the same time.
func (p *pair) stayWithANamesake() {
	p.kafka.createTopic("shop.orders", 1, week)
	p.kafka.produce("shop.orders", "old")
	p.startMirror("shop.orders")
	p.failOver()
	p.here.deleteTopic("shop.orders")
	p.here.createTopic("shop_orders", 1, week)
	p.here.produce("shop_orders", "new")
}

func TestAReturnDeletesACollidingTopicFirst(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.stayWithANamesake()
		wantText(t, p.preview(status.ReturnRequest{NoCarry: true}).Blockers, "Leave out --no-carry")
		wantText(t, p.preview(status.ReturnRequest{}).Message, "deleted before the copy")
		p.startReturn(status.ReturnRequest{})
		p.awaitEnd(meta.ReturnDone, "")
		p.kafka.wantRecords("shop_orders", "new")
		p.awaitMirrored("shop_orders")
	})
}

func TestAnAbortNamesTheCollidingTopicThatStaysDeleted(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.stayWithANamesake()
		wait := p.loseKafkaIn(meta.ReturnCopying)
		p.startReturn(withChanges)
		wait()
		check(t, p.abortReturn(false))
		p.endFaults()
		wantText(t, p.awaitEnd(meta.ReturnAborted, "").Notes, "stay DELETED")
		saved, err := p.here.Vault().List()
		if err != nil || len(saved) != 1 || saved[0].Topic != "shop.orders" || saved[0].Records != 1 {
			t.Errorf("the vault has %+v (%v), want the deleted record", saved, err)
		}
		p.startReturn(withChanges)
		p.awaitEnd(meta.ReturnDone, "")
		p.kafka.wantRecords("shop_orders", "new")
	})
}

func TestACollidingTopicStaysIfItIsWrittenAfterItsSave(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.stayWithANamesake()
		wait := p.loseKafkaIn(meta.ReturnPreparing)
		p.startReturn(withChanges)
		wait()
		p.kafka.produce("shop.orders", "late")
		p.endFaults()
		p.awaitEnd(meta.ReturnPreparing, meta.HaltStale)
		check(t, p.abortReturn(false))
		p.awaitEnd(meta.ReturnAborted, "")
		p.kafka.wantRecords("shop.orders", "old", "late")
	})
}

func TestACollisionWithATopicThatOnlyKafkaHasNamesARemedy(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		topics := p.mirrorTopics(1)
		p.failOver()
		p.kafka.createTopic("shop.orders", 1, week)
		p.here.createTopic("shop_orders", 1, week)
		wantText(t, p.preview(withChanges).Blockers, "select the other topics with --topic")
		p.startReturn(status.ReturnRequest{Topics: topics})
		p.awaitEnd(meta.ReturnDone, "")
	})
}
