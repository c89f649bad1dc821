package log

import (
	"errors"
	"syscall"
	"testing"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/vfs"
	"tidemark/internal/storage/vfs/faultfs"
)

// killedAt runs a change whose process is killed at its n-th write to the disk. The page cache survives.
func killedAt(disk *faultfs.FS, n int, change func()) (wasKilled bool) {
	rule := disk.Inject(faultfs.Rule{Kinds: faultfs.Mutating, Skip: n})
	defer rule.Remove()
	change()
	return rule.Fired() > 0
}

// logFiles returns the contents of the segments by their names.
func logFiles(t *testing.T, fsys vfs.FS) map[string]string {
	files := map[string]string{}
	for _, name := range mustList(t, fsys) {
		if _, suffix, ok := parseFileName(name); ok && suffix == logSuffix {
			files[name] = string(get(t, fsys, join(testDir, name)))
		}
	}
	return files
}

// requireDurableAfterOpen opens the log, and fails if a power loss would then bring back bytes that it does not have.
func requireDurableAfterOpen(t *testing.T, mem *vfs.Mem, op int) {
	t.Helper()
	l, _ := openWithCheckpoints(t, mem, &memoKeeper{})
	defer l.CloseUnclean()
	opened := logFiles(t, mem)
	for name, content := range logFiles(t, mem.CrashClone(vfs.CrashConfig{})) {
		if len(content) > len(opened[name]) {
			t.Errorf("killed at operation %d: %s has %d bytes, but %d after a power loss", op, name, len(opened[name]), len(content))
		}
	}
}

func TestOpenMakesTheTruncationOfAKilledProcessDurable(t *testing.T) {
	for name, c := range map[string]struct {
		at                       types.Offset
		isLinked, isCheckpointed bool
	}{
		"in a sealed segment":      {at: 15, isCheckpointed: true},
		"in the active segment":    {at: 39, isCheckpointed: true},
		"above the recovery point": {at: 39},
		"in a hard-linked segment": {at: 39, isLinked: true},
		"of every record":          {at: 0, isCheckpointed: true},
	} {
		t.Run(name, func(t *testing.T) {
			for op, wasKilled := 0, true; wasKilled; op++ {
				mem := memFS(t)
				disk := faultfs.New(mem)
				l, checkpoints := openWithCheckpoints(t, disk, &memoKeeper{})
				story(t, l)
				err := l.Flush()
				if c.isCheckpointed {
					err = errors.Join(err, checkpoints.Write())
				}
				if c.isLinked {
					err = errors.Join(err, mem.Link(lastSegment(t, mem), "d/link"))
				}
				if err != nil {
					t.Fatal(err)
				}
				wasKilled = killedAt(disk, op, func() {
					_, _ = l.Cut(c.at, CutReason{Cause: CauseTimeline})
					l.CloseUnclean()
				})
				requireDurableAfterOpen(t, mem, op)
			}
		})
	}
}

func TestOpenMakesTheTruncationOfAKilledRecoveryDurable(t *testing.T) {
	for op, wasKilled := 0, true; wasKilled; op++ {
		mem, _ := closedStory(t)
		last := lastSegment(t, mem)
		content := get(t, mem, last)
		if err := vfs.WriteAtomic(mem, last, content[:len(content)-1]); err != nil {
			t.Fatal(err)
		}
		disk := faultfs.New(mem)
		wasKilled = killedAt(disk, op, func() {
			l, _, err := Open(options(disk))
			if err == nil {
				l.CloseUnclean()
			}
		})
		requireDurableAfterOpen(t, mem, op)
	}
}

func TestATruncationNeedsNoNewFile(t *testing.T) {
	for _, cause := range []error{syscall.ENOSPC, syscall.EACCES} {
		disk := faultfs.New(memFS(t))
		l, _ := mustOpen(t, options(disk))
		story(t, l)
		disk.Inject(faultfs.Rule{Kinds: faultfs.Create, Err: cause})
		result, err := l.Cut(39, CutReason{Cause: CauseTimeline})
		if err != nil || result.LogEnd != 39 {
			t.Errorf("with %v: the log ends at %d, %v", cause, result.LogEnd, err)
		}
	}
}
