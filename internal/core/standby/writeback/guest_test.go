package writeback

import (
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

func TestAnUnfedPartitionKeepsWhatAnEarlierReturnWrote(t *testing.T) {
	appended := meta.ReturnPartition{Begin: 57, Map: meta.OffsetMap{{Above: 50, From: 50, To: 57}}}
	unfed := meta.ReturnPartition{Begin: 50, Assignment: []types.BrokerID{1}}
	fed := unfed
	fed.ProvedIn = 4
	got := Written(&meta.Return{
		Phase: meta.ReturnAborted, Prepared: true, Guest: true,
		Earlier: []meta.ReturnTopic{{Name: "t", Partitions: []meta.ReturnPartition{appended, appended}}},
		Topics:  []meta.ReturnTopic{{Name: "t", Partitions: []meta.ReturnPartition{unfed, fed}}},
	})
	if len(got) != 1 || len(got[0].Partitions[0].Map) != 1 || got[0].Partitions[1].ProvedIn != 4 {
		t.Errorf("got %+v", got)
	}
}
