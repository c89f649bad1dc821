package logread_test

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/logread"
	"tidemark/internal/storage/vfs"
	"tidemark/internal/testkit/mirrortest"
)

// damagedLog has batches at the offsets 0, 5 and 10, and a bad byte in the second.
func damagedLog(t *testing.T) *log.Log {
	dir := filepath.Join(t.TempDir(), "t-0")
	l, _, err := log.Open(log.Options{
		FS: vfs.OS(), Dir: dir, TopicPartition: types.TopicPartition{Topic: "t"}, Config: log.DefaultConfig(),
		Now: func() types.Millis { return 0 },
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.CloseUnclean() })
	raw := slices.Concat(
		mirrortest.Batch(t, 1, batch.None, 0, 4, mirrortest.Record{Offset: 0, Value: "first"}),
		mirrortest.Batch(t, 1, batch.None, 5, 9, mirrortest.Record{Offset: 5, Value: "second"}),
		mirrortest.Batch(t, 1, batch.None, 10, 10, mirrortest.Record{Offset: 10, Value: "third"}),
	)
	if appended, err := l.AppendAsFollower(raw, 5); err != nil || appended.StoppedBy != nil {
		t.Fatal(err, appended.StoppedBy)
	}
	segment, err := os.OpenFile(filepath.Join(dir, "00000000000000000000.log"), os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer segment.Close()
	if _, err := segment.WriteAt([]byte("S"), int64(bytes.Index(raw, []byte("second")))); err != nil {
		t.Fatal(err)
	}
	return l
}

func TestAScanStopsAtDamageOrPassesIt(t *testing.T) {
	l := damagedLog(t)
	read := func(next func(*logread.Cursor) bool) (c *logread.Cursor, bases []types.Offset) {
		for c = logread.Scan(l, 0, 11); next(c); {
			bases = append(bases, c.Header.BaseOffset)
		}
		return c, bases
	}
	c, bases := read((*logread.Cursor).Next)
	if !slices.Equal(bases, []types.Offset{0}) || !errors.Is(c.Err(), log.ErrDamaged) {
		t.Errorf("Next reads %v, and ends with %v", bases, c.Err())
	}
	c, bases = read((*logread.Cursor).NextIntact)
	if !slices.Equal(bases, []types.Offset{0, 10}) || c.Err() != nil || c.SkippedTo != 10 {
		t.Errorf("NextIntact reads %v, skips to %d, and ends with %v", bases, c.SkippedTo, c.Err())
	}
}
