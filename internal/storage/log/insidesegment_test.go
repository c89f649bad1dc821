package log

import (
	"testing"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
)

// A pass that begins after an abort marker must not take that producer's next transaction for aborted. It would miss
// the tombstone, and the deleted value would return once the tombstone has expired (KAFKA-21410).
func TestCompactionThatBeginsInsideASegmentSeesACommittedTombstone(t *testing.T) {
	o := compactOptions(memFS(t))
	o.Config.SegmentBytes = 1 << 20
	l, _ := mustOpen(t, o)
	write := func(options batch.BuilderOptions, key, value string) {
		mustFollow(t, l, kv(t, l.View().LogEnd, 0, 5, options, key, value))
	}
	transact := func(sequence int32, key, value string, end batch.MarkerKind) {
		write(batch.BuilderOptions{Producer: &batch.Producer{ID: 3, BaseSequence: sequence}, Transactional: true}, key, value)
		mustFollow(t, l, stamped(batch.NewMarker(end, 3, 0, 1, 5), l.View().LogEnd, 0))
	}
	compact := func(now types.Millis, limits CompactionLimits) CompactionResult {
		if err := l.Roll(); err != nil {
			t.Fatal(err)
		}
		l.SetHighWatermark(l.View().LogEnd)
		c, err := l.StartCompaction(now, limits)
		if c == nil || err != nil {
			t.Fatalf("no compaction begins: %v", err)
		}
		result, err := l.FinishCompaction(c, c.Run(t.Context()))
		if err != nil {
			t.Fatal(err)
		}
		return result
	}
	write(batch.BuilderOptions{}, "k", "deleted")
	transact(0, "a", "aborted", batch.Abort)
	transact(1, "k", "", batch.Commit)
	const tombstone = 3
	compact(1_000_000, CompactionLimits{MaxKeys: 1})
	if second := compact(1_000_001, CompactionLimits{}); second.From != tombstone {
		t.Fatalf("the second pass begins at offset %d, not at the tombstone", second.From)
	}
	write(batch.BuilderOptions{}, "x", "y")
	compact(1_002_000, CompactionLimits{})
	if got := visible(t, l); len(got) != 1 || got[0].key != "x" {
		t.Errorf("the log has %+v, want only x", got)
	}
}

// A segment's largest timestamp may belong to a deleted record. The search must then go on to the next (KAFKA-21317).
func TestSearchByTimePassesASegmentWhoseMatchIsDeleted(t *testing.T) {
	l, _ := mustOpen(t, options(memFS(t)))
	for _, timestamps := range [][]types.Millis{{900, 100}, {200, 600}} {
		for _, ts := range timestamps {
			mustFollow(t, l, kv(t, l.View().LogEnd, 0, ts, batch.BuilderOptions{}, "k", "v"))
		}
		if err := l.Roll(); err != nil {
			t.Fatal(err)
		}
	}
	l.SetHighWatermark(l.View().LogEnd)
	if _, err := l.DeleteRecords(1); err != nil {
		t.Fatal(err)
	}
	want := TimestampOffset{Offset: 3, Timestamp: 600}
	if got, ok, err := l.OffsetForTimestamp(500, l.View().LogEnd); got != want || !ok || err != nil {
		t.Errorf("the first record from 500 on is %+v, %t, %v", got, ok, err)
	}
	if got, ok, err := l.MaxTimestamp(); got != want || !ok || err != nil {
		t.Errorf("the newest record is %+v, %t, %v", got, ok, err)
	}
}
