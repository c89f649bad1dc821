package log

import (
	"errors"
	"testing"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/vfs"
)

// A replica fetches a lost tail again, but as the leader it would make the others follow a higher log start.
func TestPowerLossDoesNotRaiseTheLogStart(t *testing.T) {
	for deleted := range 3 {
		m := memFS(t)
		o := options(m)
		l, _ := mustOpen(t, o)
		if err := l.AssignEpoch(1); err != nil {
			t.Fatal(err)
		}
		var bases []types.Offset
		for range 5 {
			bases = append(bases, l.View().LogEnd)
			lead(t, l, spec{})
			if err := l.Roll(); err != nil {
				t.Fatal(err)
			}
		}
		l.SetHighWatermark(l.View().LogEnd)
		start, err := l.DeleteRecords(bases[deleted])
		if err == nil {
			_, err = l.EnforceRetention(0)
		}
		if err != nil || l.segs[0].base != start {
			t.Fatalf("the first segment is %d instead of %d: %v", l.segs[0].base, start, err)
		}
		l.CloseUnclean()

		for seed := range uint64(50) {
			o.FS = m.CrashClone(vfs.CrashConfig{Seed: seed, KeepEntry: 0.5})
			l, _ = mustOpen(t, o)
			if got := l.View().LogStart; got > start {
				t.Errorf("%d segments deleted, seed %d: the log starts at %d instead of %d", deleted, seed, got, start)
			}
			l.CloseUnclean()
		}
	}
}

// beforeSync calls a function before each sync of a directory.
type beforeSync struct {
	vfs.FS
	call func()
}

func (f beforeSync) SyncDir(dir string) error {
	f.call()
	return f.FS.SyncDir(dir)
}

// The process is killed before a compaction has synced its renames, and the power fails during the next start.
func TestPowerLossWhileASwapIsRecovered(t *testing.T) {
	m := memFS(t)
	o := options(m)
	l, _ := mustOpen(t, o)
	check := func(errs ...error) {
		t.Helper()
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
	}
	check(l.AssignEpoch(1))
	lead(t, l, spec{})
	check(l.Roll())
	lead(t, l, spec{})
	check(l.Flush())
	first := l.segs[0].path(logSuffix)
	o.RecoveryPoint = l.View().LogEnd
	l.CloseUnclean()
	check(m.Link(first, first+cleanedSuffix), m.SyncDir(o.Dir), m.Rename(first+cleanedSuffix, first+swapSuffix))

	var disks []vfs.FS
	o.FS = beforeSync{m, func() {
		for seed := range uint64(30) {
			disks = append(disks, m.CrashClone(vfs.CrashConfig{Seed: seed, KeepEntry: 0.5}))
		}
	}}
	l, report := mustOpen(t, o)
	l.CloseUnclean()
	if report.SwapsCompleted != 1 {
		t.Fatalf("no swap was recovered: %+v", report)
	}
	for i, disk := range disks {
		o.FS = disk
		l, _ = mustOpen(t, o)
		if got := walkAll(t, l); len(got) != 2 {
			t.Errorf("power loss %d leaves the batches %v", i, got)
		}
		l.CloseUnclean()
	}
}
