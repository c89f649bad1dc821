package log

import (
	"errors"
	"testing"

	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/vfs"
)

// interruptedFS calls a function before each change of a name.
type interruptedFS struct {
	vfs.FS
	before func()
}

func (f *interruptedFS) Remove(name string) error {
	f.before()
	return f.FS.Remove(name)
}

func (f *interruptedFS) Rename(from, to string) error {
	f.before()
	return f.FS.Rename(from, to)
}

// While the cleaner swaps segments, the name of a new one still leads to the file that it replaces.
func TestAnInspectionDuringACompactionsSwapFindsNoDamage(t *testing.T) {
	fsys := &interruptedFS{FS: memFS(t), before: func() {}}
	o := compactOptions(fsys)
	o.Config.SegmentBytes = 1 << 20
	l, _ := mustOpen(t, o)
	for _, value := range []string{"the first value", "the second", "last"} {
		mustFollow(t, l, kv(t, l.View().LogEnd, 0, 5, batch.BuilderOptions{}, "key", value))
	}
	if err := l.Roll(); err != nil {
		t.Fatal(err)
	}
	l.SetHighWatermark(l.View().LogEnd)
	c, err := l.StartCompaction(1_000_000, CompactionLimits{})
	if c == nil || err != nil {
		t.Fatalf("no compaction begins: %v", err)
	}
	runErr := c.Run(t.Context())
	fsys.before = func() {
		if found, err := l.Inspect(0); !found.IsClean() || err != nil && !errors.Is(err, ErrCheckOvertaken) {
			t.Errorf("an inspection finds %+v: %v", found.found, err)
		}
	}
	if _, err := l.FinishCompaction(c, runErr); err != nil {
		t.Fatal(err)
	}
	fsys.before = func() {}
	if found, err := l.Inspect(0); err != nil || !found.IsClean() || found.Next == 0 {
		t.Errorf("after the swap, an inspection finds %+v: %v", found, err)
	}
}
