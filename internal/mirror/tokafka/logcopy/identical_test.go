package logcopy

import (
	"slices"
	"testing"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
)

func TestIdenticalEndStopsAtAnotherEpoch(t *testing.T) {
	const batches = 3 * sampleOffsets
	local := &memoryLog{}
	for range batches {
		local.data(0, "a", "b")
	}
	for _, identical := range []int{0, 1, 700, batches - 1, batches} {
		kafka := &memoryLog{end: local.end}
		for i, raw := range local.batches {
			raw = slices.Clone(raw)
			if i >= identical {
				batch.Stamp(raw, headerOf(raw).BaseOffset, 1)
			}
			kafka.batches = append(kafka.batches, raw)
		}
		got, err := IdenticalEnd(kafka.log(), local.log())
		if err != nil || got != types.Offset(2*identical) {
			t.Errorf("%d identical batches end at %d (%v)", identical, got, err)
		}
	}
}
