package logcopy

import (
	"testing"

	"tidemark/internal/core/meta"
)

func TestPaddingIsDeletedAsItIsWritten(t *testing.T) {
	const start = 2*paddingRound + 5
	local, k := &memoryLog{start: start, end: start}, newFake(t, nil)
	local.data(0, "first")
	c := newCopy(meta.ReturnPartition{ClientPartition: meta.ClientPartition{Trim: start}})
	c.BatchBytes = 1 << 20
	c.Progress = func() {
		written, verified := c.Position() // one batch is on its way
		if k.end-k.start > paddingRound || written > k.end+(1<<20)/paddingBytes || k.end < start && verified > 0 {
			t.Fatalf("Kafka has offsets %d to %d; %d are reported as written and %d as verified", k.start, k.end, written, verified)
		}
	}
	if err := copyTo(c, k, local, local.end); err != nil || k.start != start || k.end != local.end {
		t.Fatalf("Kafka has offsets %d to %d: %v", k.start, k.end, err)
	}
}
