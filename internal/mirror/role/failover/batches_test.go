package failover

import (
	"slices"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

func TestOrderOfBatches(t *testing.T) {
	list := make([]frozen, 9)
	for i := range list {
		list[i].id.Number = int32(i)
	}
	list[1].grewAt, list[2].grewAt, list[3].grewAt = 10, 30, 20
	list[8].end = types.NoOffset
	want := func(batch []frozen, numbers ...int32) {
		t.Helper()
		if !slices.EqualFunc(batch, numbers, func(p frozen, n int32) bool { return p.id.Number == n }) {
			t.Errorf("got %+v, want partitions %v", batch, numbers)
		}
	}
	var demand Demand
	demand.Add(meta.PartitionID{Number: 7})

	batch, rest := firstBatch(list, &demand, 2)
	want(batch, 7, 2, 3, 8)

	demand.Add(meta.PartitionID{Number: 5})()
	demand.Add(meta.PartitionID{Number: 6})
	demand.Add(meta.PartitionID{Number: 6})()
	batch, rest = nextBatch(rest, &demand, 2)
	want(batch, 6, 1)

	batch, rest = nextBatch(rest, &demand, 2)
	want(batch, 0, 4)
	want(rest, 5)
}
