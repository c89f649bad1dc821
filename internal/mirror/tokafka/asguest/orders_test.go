package asguest

import (
	"reflect"
	"testing"
	"time"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/takeover"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/kafkareturn/halts"
)

func TestOrdersTakeOnlyOfferedAndUnprovedPartitions(t *testing.T) {
	rec := &meta.MirrorRecord{Return: testPlan()}
	f := func(offered map[string]types.TopicID, created, old []takeover.Order) takeover.Orders {
		t.Helper()
		orders := ordersOf(rec, offered, func(*meta.ReturnTopic,
			int32) *meta.PartitionRecord {
			return &meta.PartitionRecord{LeaderEpoch: 6}
		})
		if !reflect.DeepEqual(orders.Topics[0].Partitions, created) || !reflect.DeepEqual(orders.Topics[1].Partitions, old) {
			t.Errorf("got %+v", orders.Topics)
		}
		return orders
	}
	take := takeover.Order{Goal: takeover.Take, Epoch: 7}
	feed := takeover.Order{Goal: takeover.Feed, Cut: 10, End: 17, Epoch: 7, Proof: takeover.Proof{Replicas: ids{2, 1}, Epoch: 5}}
	stored := f(nil, nil, []takeover.Order{feed})
	offered := f(map[string]types.TopicID{"new": {2}, "old": {1}}, []takeover.Order{take}, []takeover.Order{feed, take})
	if created := offered.Topics[0]; created.KafkaID != (types.TopicID{2}) || !created.IsForeign || offered.Topics[1].IsForeign {
		t.Errorf("got %+v", offered.Topics)
	}
	known := takeover.Report{Version: versioned(stored, takeover.Report{}).Version}
	if versioned(stored, known).Topics != nil || versioned(offered, known).Topics == nil {
		t.Error("the topics must be sent exactly if they have changed")
	}
	rec.Return.Phase = meta.ReturnRestoring
	feed.Goal, feed.Final = takeover.HandBack, 30
	f(nil, nil, []takeover.Order{feed})
}

func TestAnOfferEndsWithItsVersionOfTheReturn(t *testing.T) {
	d, halted := newDesk("r"), testPlan()
	halted.Halted = "a reason"
	d.offer(testPlan(), map[string]types.TopicID{"new": {2}}, 0)
	same, _ := d.standing(testPlan(), 1)
	changed, _ := d.standing(halted, 1)
	if len(same) != 1 || changed != nil {
		t.Errorf("got %v, and %v after a change", same, changed)
	}
}

func TestDeskKeepsTheNewestGuestsReport(t *testing.T) {
	d, began, id := newDesk("r"), time.Unix(1, 0), types.TopicID{1}
	f := func(ret string, epoch types.BrokerEpoch, copied types.Offset, after time.Duration, isKept bool, followed types.Offset) {
		t.Helper()
		before := d.newest().sequence
		topics := []takeover.TopicReport{{Name: "old", KafkaID: id, Copied: []types.Offset{copied}}}
		d.receive(takeover.Report{Return: ret, BrokerEpoch: epoch, Topics: topics}, began.Add(after))
		if kept := d.newest().sequence > before; kept != isKept || d.followedTo(id, 0) != followed {
			t.Errorf("kept: %v, followed to %d", kept, d.followedTo(id, 0))
		}
	}
	f("r", 5, 20, 0, true, 20)
	f("earlier", 9, 30, 0, false, 20)
	f("r", 4, 30, 0, false, 20)
	f("r", 0, types.NoOffset, time.Second, false, 20)
	f("r", 0, types.NoOffset, reportLife, true, 20)
	f("r", 6, 25, reportLife, true, 25)
}

func TestAHaltOutranksOtherObstacles(t *testing.T) {
	var sum tally
	sum.add(types.TopicPartition{Topic: "a"}, true, takeover.Obstacle{Text: "has passed"})
	if v := sum.verdict(); !v.isDone || v.obstacle != nil {
		t.Errorf("got %+v", v)
	}
	sum.add(types.TopicPartition{Topic: "b"}, false, takeover.Obstacle{Text: "waits"})
	if v := sum.verdict(); v.isDone || v.obstacle == nil || halts.IsPermanent(v.obstacle) {
		t.Errorf("got %+v", v)
	}
	sum.add(types.TopicPartition{Topic: "c"}, true, takeover.Obstacle{Text: "has another leader", Halt: meta.HaltInterference})
	if v := sum.verdict(); v.isDone || halts.Code(v.obstacle) != meta.HaltInterference {
		t.Errorf("got %+v", v)
	}
}
