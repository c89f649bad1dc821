package replica

import (
	"testing"

	"tidemark/internal/core/types"
)

func TestReusedEpoch(t *testing.T) {
	own := Log{LogEnd: 7}
	for epoch, start := range []types.Offset{0, 4} {
		if _, err := own.History.Assign(types.LeaderEpoch(epoch), start); err != nil {
			t.Fatal(err)
		}
	}
	if d, reused := ReusedEpoch(&own, Reply{Batches: []Batch{{Base: 7, Next: 8, Epoch: 0}}}); !reused || d.End != 4 {
		t.Errorf("epoch 0 after epoch 1: %+v, %v", d, reused)
	}
	if _, reused := ReusedEpoch(&own, Reply{Batches: []Batch{{Base: 7, Next: 8, Epoch: 1}}}); reused {
		t.Error("an epoch that continues counts as reused")
	}
}
