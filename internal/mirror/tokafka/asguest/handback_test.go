package asguest

import (
	"errors"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/takeover"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/source"
)

type ids = []types.BrokerID

const guest, nobody = takeover.Guest, types.NoBroker

func testPlan() *meta.Return {
	return &meta.Return{ID: "r", Guest: true, Phase: meta.ReturnCopying, Topics: []meta.ReturnTopic{
		{Name: "new", Mode: meta.ModeCreate, Replicas: 2, Partitions: []meta.ReturnPartition{{End: 4}}},
		{Name: "old", Mode: meta.ModeTruncate, KafkaID: types.TopicID{1}, Partitions: []meta.ReturnPartition{
			{Begin: 10, End: 17, Assignment: ids{2, 1}, ProvedIn: 5, Verified: 30}, {},
		}},
	}}
}

func TestCheckBounds(t *testing.T) {
	f := func(b *source.Bounds, fails, isIncomplete bool) {
		t.Helper()
		plan := meta.ReturnPartition{Begin: 2, KafkaStart: 4, Verified: 10}
		if err := checkBounds(types.TopicPartition{}, b, plan); (err != nil) != fails || errors.Is(err, errIncomplete) != isIncomplete {
			t.Errorf("%+v: got %v", b, err)
		}
	}
	f(&source.Bounds{End: 10, High: 10, Stable: 10}, false, false)
	f(&source.Bounds{End: 10, High: 9, Stable: 9}, true, false)
	f(&source.Bounds{Err: source.ErrGuest}, true, false)
	f(&source.Bounds{End: 9, High: 9, Stable: 9}, true, true)
	f(&source.Bounds{End: 10, High: 10, Stable: 3}, true, true)
	f(&source.Bounds{Start: 4, End: 10, High: 10, Stable: 10}, true, true)
	f(&source.Bounds{Start: 6, End: 10, High: 10, Stable: 10}, false, false)
	f(nil, true, true)
}
