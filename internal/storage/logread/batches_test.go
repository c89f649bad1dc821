package logread_test

import (
	"slices"
	"testing"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/logread"
	"tidemark/internal/storage/vfs"
	"tidemark/internal/testkit/mirrortest"
)

func TestLastBatchBelow(t *testing.T) {
	l, _, err := log.Open(log.Options{FS: vfs.NewMem(), Dir: "t-0", TopicPartition: types.TopicPartition{Topic: "t"}, Config: log.DefaultConfig(), Now: func() types.Millis { return 0 }})
	if err != nil {
		t.Fatal(err)
	}
	defer l.CloseUnclean()
	raw := slices.Concat(
		mirrortest.Batch(t, 1, batch.None, 0, 2, mirrortest.Record{Offset: 0, Value: "a"}, mirrortest.Record{Offset: 2, Value: "c"}),
		mirrortest.Batch(t, 1, batch.None, 7, 9, mirrortest.Record{Offset: 7, Value: "d"}, mirrortest.Record{Offset: 9, Value: "f"}), // a gap left by compaction before it
		mirrortest.Batch(t, 2, batch.None, 10, 10, mirrortest.Record{Offset: 10, Value: "g"}),
	)
	if a, err := l.AppendAsFollower(raw, 5); err != nil || a.StoppedBy != nil {
		t.Fatal(err, a.StoppedBy)
	}
	for _, tc := range []struct {
		below, want types.Offset // want -1: none
	}{{11, 10}, {10, 7}, {9, 0}, {8, 0}, {7, 0}, {5, 0}, {3, 0}, {2, -1}, {0, -1}} {
		_, h, ok, err := logread.LastBatchBelow(l, tc.below)
		if err != nil || ok != (tc.want >= 0) || (ok && h.BaseOffset != tc.want) {
			t.Errorf("below %d: got %d, %v, %v, want %d", tc.below, h.BaseOffset, ok, err, tc.want)
		}
	}
}

// TestAClosedLogIsNotRead: a node may close a partition between two looks at it.
func TestAClosedLogIsNotRead(t *testing.T) {
	if _, err := logread.Read(nil, 0, 10, 100); err == nil {
		t.Error("readLog reads no log")
	}
	if _, _, _, err := logread.LastBatchBelow(nil, 10); err == nil {
		t.Error("lastBatchBelow reads no log")
	}
	if base := logread.BatchBase(nil)(7); base != 7 {
		t.Errorf("a batch of no log begins at %d", base)
	}
}
