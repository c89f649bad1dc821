package log

import (
	"bytes"
	"errors"
	"io/fs"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/vfs"
	"tidemark/internal/storage/vfs/faultfs"
)

func filesOf(l *Log) FileCheck { return FileCheck{Log: l} }

func TestARefillFetchesOnlyTheDeletedSegmentsThatAreNotOpen(t *testing.T) {
	original, want := closedStory(t)
	for _, restarts := range []bool{false, true} {
		disk := original.CrashClone(vfs.CrashConfig{})
		l, _ := reopened(t, disk, true, 40)
		second, third := l.segs[1].base, l.segs[2].base
		for _, s := range l.segs {
			_, err := s.data.get(s, logSuffix)
			mustDo(t, err)
		}
		l.segs[1].closeFiles()
		mustDo(t, disk.RemoveAll(testDir))
		for range 2 { // the second finds the same
			_, err := filesOf(l).RecordMissing()
			mustDo(t, err)
			if !slices.Equal(l.Damage(), []OffsetRange{{0, 40}}) ||
				!slices.Equal(filesOf(l).Unreadable(), []OffsetRange{{second, third}}) {
				t.Fatalf("damage %v, of which unreadable %v", l.Damage(), filesOf(l).Unreadable())
			}
		}
		if restarts {
			mustDo(t, l.Flush())
			l.CloseUnclean()
			disk = disk.CrashClone(vfs.CrashConfig{})
			l, _ = reopened(t, disk, false, 40)
			if !slices.Equal(filesOf(l).Unreadable(), []OffsetRange{{0, 40}}) {
				t.Fatalf("after a restart, %v is unreadable in %+v", filesOf(l).Unreadable(), l.View())
			}
		}
		r, err := l.StartRefill()
		mustDo(t, err)
		lost := filesOf(l).Unreadable()[0]
		mustDo(t, r.Add(batchesOutside([]byte(want.Bytes), OffsetRange{0, lost.From}, OffsetRange{lost.To, unbounded})))
		mustDo(t, r.Assemble())
		mustDo(t, l.FinishRefill(r, l.Damage()))
		r.Discard()
		l.CloseUnclean()
		l, _ = reopened(t, disk.CrashClone(vfs.CrashConfig{}), false, 40)
		if d := cmp.Diff(want, pictureOf(t, l)); d != "" || l.Damage() != nil {
			t.Errorf("restarts %t: damage %v after the refill\n%s", restarts, l.Damage(), d)
		}
		l.CloseUnclean()
	}
}

func TestATruncationKeepsTheRestOfADeletedSegment(t *testing.T) {
	for at := range types.Offset(41) {
		disk := memFS(t)
		l, _ := mustOpen(t, options(disk))
		story(t, l)
		all := contents(t, l, 100)
		mustDo(t, disk.RemoveAll(testDir))
		_, err := filesOf(l).RecordMissing()
		mustDo(t, err)
		_, err = l.Cut(at, CutReason{Cause: CauseDivergence, Order: OrderedByLeader})
		mustDo(t, err)
		if at < 40 {
			mustFollow(t, l, batchesOutside(all, OffsetRange{0, at}))
		}
		if filesOf(l).Unreadable() != nil || !bytes.Equal(contents(t, l, 100), all) {
			t.Fatalf("after a truncation at %d, the log differs, or %v is unreadable", at, filesOf(l).Unreadable())
		}
		if l.Damage() != nil {
			r, err := l.StartRefill()
			mustDo(t, err)
			mustDo(t, r.Assemble())
			mustDo(t, l.FinishRefill(r, l.Damage()))
			r.Discard()
		}
		mustDo(t, l.Close())
		l, _ = reopened(t, disk, true, 40)
		if l.Damage() != nil || !bytes.Equal(contents(t, l, 100), all) || len(l.AbortedTxns(0, 40)) != 1 {
			t.Errorf("after a truncation at %d and a restart, the log differs, or %v is damaged", at, l.Damage())
		}
		l.CloseUnclean()
	}
}

func TestARefillDoesNotDropABadBatchOfADeletedSegment(t *testing.T) {
	disk := memFS(t)
	l, _ := mustOpen(t, options(disk))
	story(t, l)
	f, err := l.segs[0].data.get(l.segs[0], logSuffix)
	mustDo(t, err)
	_, err = f.WriteAt([]byte("?"), batch.HeaderSize+20)
	mustDo(t, errors.Join(err, disk.Remove(f.Name())))
	_, err = filesOf(l).RecordMissing()
	mustDo(t, err)
	r, err := l.StartRefill()
	mustDo(t, err)
	defer r.Discard()
	if _, isCorrupt := errors.AsType[*CorruptError](r.Assemble()); !isCorrupt {
		t.Error("the copy was assembled without the batch")
	}
}

func TestAnEmptyLogGetsItsDeletedFileBack(t *testing.T) {
	disk := memFS(t)
	l, _ := mustOpen(t, options(disk))
	mustDo(t, disk.RemoveAll(testDir))
	if missing, err := filesOf(l).RecordMissing(); missing != nil || err != nil || l.Damage() != nil {
		t.Fatalf("missing %v, damage %v: %v", missing, l.Damage(), err)
	}
	story(t, l)
	want := contents(t, l, 500)
	mustDo(t, l.Close())
	l, _ = mustOpen(t, options(disk))
	if !bytes.Equal(contents(t, l, 500), want) {
		t.Error("records are lost after a restart")
	}
}

func TestADeletedLogDirectoryIsNotCreatedAgain(t *testing.T) {
	disk := memFS(t)
	l, _ := mustOpen(t, options(disk))
	story(t, l)
	mustDo(t, disk.RemoveAll("d"))
	if _, err := filesOf(l).RecordMissing(); !errors.Is(err, fs.ErrNotExist) || l.View().Offline != nil {
		t.Errorf("the error is %v, and the log is offline for %v", err, l.View().Offline)
	}
}

func TestALogsOwnRemovalsAreNotDamage(t *testing.T) {
	fsys := &interruptedFS{FS: memFS(t), before: func() {}}
	l, _ := mustOpen(t, compactOptions(fsys))
	for _, value := range []string{"a", "b", "c", "d"} {
		mustFollow(t, l, kv(t, l.View().LogEnd, 0, 5, batch.BuilderOptions{}, "key", value))
		mustDo(t, l.Roll())
	}
	l.SetHighWatermark(l.View().LogEnd)
	wantIntact := func(after string, err error) {
		mustDo(t, err)
		missing, err := filesOf(l).RecordMissing()
		if missing != nil || err != nil || l.Damage() != nil || filesOf(l).MayMissFiles() {
			t.Errorf("after %s: missing %v, damage %v: %v", after, missing, l.Damage(), err)
		}
	}
	c, err := l.StartCompaction(1_000_000, CompactionLimits{})
	if c == nil || err != nil {
		t.Fatalf("no compaction begins: %v", err)
	}
	wantIntact("the cleaner's run", c.Run(t.Context()))
	suspected := false
	fsys.before = func() { suspected = suspected || filesOf(l).MayMissFiles() }
	_, err = l.FinishCompaction(c, nil)
	fsys.before = func() {}
	wantIntact("the cleaner's swap", err)
	if !suspected {
		t.Error("no listing fell into the swap")
	}
	mustFollow(t, l, kv(t, l.View().LogEnd, 0, 5, batch.BuilderOptions{}, "key", "e"))
	mustDo(t, l.Roll())
	_, err = l.Cut(4, CutReason{Cause: CauseDivergence, Order: OrderedByLeader})
	wantIntact("a truncation", err)
}

func TestADeletionOnAFullDiskIsRecordedOnceThereIsRoom(t *testing.T) {
	disk := memFS(t)
	faults := faultfs.New(disk)
	l, _ := mustOpen(t, options(faults))
	story(t, l)
	mustDo(t, l.SetTimelineCheckpoint([]byte("x")))
	mustDo(t, disk.Remove(l.segs[0].path(logSuffix)))
	faults.SetSpace(0)
	if _, err := filesOf(l).RecordMissing(); err == nil {
		t.Fatal("the full disk has caused no error")
	}
	faults.SetSpace(1 << 30)
	_, err := filesOf(l).RecordMissing()
	mustDo(t, err)
	if want := []OffsetRange{{0, l.segs[1].base}}; !slices.Equal(l.Damage(), want) {
		t.Errorf("the damage is %v, want %v", l.Damage(), want)
	}
}
