package txn

import (
	"math"
	"testing"

	"tidemark/internal/core/types"
)

func TestGapBefore(t *testing.T) {
	s := New(0)
	s.Append(Batch{ProducerID: 1, ProducerEpoch: 2, FirstSequence: 0, LastSequence: 9, FirstOffset: 0, LastOffset: 9})
	s.Append(Batch{ProducerID: 2, FirstSequence: math.MaxInt32 - 1, LastSequence: math.MaxInt32 - 1, FirstOffset: 10, LastOffset: 10})
	f := func(name string, b Batch, promotedAt types.Offset, want int64) {
		t.Helper()
		if gap, ok := s.GapBefore(b, promotedAt); ok != (want > 0) || ok && gap != (Gap{want, true}) {
			t.Errorf("%s: %+v, %v", name, gap, ok)
		}
	}
	f("jump", Batch{ProducerID: 1, ProducerEpoch: 2, FirstSequence: 14}, 11, 4)
	f("has written since", Batch{ProducerID: 1, ProducerEpoch: 2, FirstSequence: 14}, 9, 0)
	f("old batch", Batch{ProducerID: 1, ProducerEpoch: 2, FirstSequence: 3}, 11, 0)
	f("older epoch", Batch{ProducerID: 1, ProducerEpoch: 1, FirstSequence: 14}, 11, 0)
	f("newer epoch", Batch{ProducerID: 1, ProducerEpoch: 3, FirstSequence: 2}, 11, 2)
	f("transactional", Batch{ProducerID: 1, ProducerEpoch: 2, FirstSequence: 14, Transactional: true}, 11, 0)
	f("wrapped", Batch{ProducerID: 2, FirstSequence: 2}, 11, 3)
	f("all lost", Batch{ProducerID: 3, FirstSequence: 5}, 11, 5)
	if gap, ok := New(100).GapBefore(Batch{ProducerID: 3, FirstSequence: 5}, 100); !ok || gap.Certain {
		t.Errorf("a log that may have forgotten the producer: %+v, %v", gap, ok)
	}
}

func TestOnlyARetriedOldestBatchPasses(t *testing.T) {
	var r Retries
	for i, step := range []struct {
		connection string
		sequence   int32
		want       bool
	}{
		{"a", 5, false}, {"b", 5, false}, {"b", 4, false}, {"b", 5, false}, {"b", 5, false}, {"b", 4, false}, {"b", 4, true},
		// The producer gives up on 4.
		{"c", 4, false}, {"c", 5, false}, {"c", 6, false}, {"c", 5, false}, {"c", 6, false}, {"c", 5, true},
		{"d", 4, false}, {"d", 5, false}, {"d", 6, false}, {"d", 4, true},
	} {
		if got := r.IsOldest(Batch{ProducerID: 1, FirstSequence: step.sequence}, step.connection); got != step.want {
			t.Errorf("step %d: %v", i, got)
		}
	}
	for id := range types.ProducerID(2 * retriesMax) {
		r.IsOldest(Batch{ProducerID: id, FirstSequence: 1}, "c")
	}
	if len(r.lowest) > retriesMax {
		t.Errorf("%d producers are remembered", len(r.lowest))
	}
}
