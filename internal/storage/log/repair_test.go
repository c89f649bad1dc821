package log

import (
	"errors"
	"reflect"
	"slices"
	"syscall"
	"testing"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/vfs"
	"tidemark/internal/storage/vfs/faultfs"
)

func TestGapsMarkALogAsUnchecked(t *testing.T) {
	last := types.Offset(2)
	thinned := batch.NewBuilder(batch.BuilderOptions{BaseOffset: 1, LastOffset: &last})
	thinned.Append(0, []byte("k"), nil)
	partial, err := thinned.Build()
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		empty, trusted, want bool
		batches              []byte
	}{
		"contiguous":                   {batches: spec{base: 1}.build(t)},
		"gap before the batch":         {batches: spec{base: 2}.build(t), trusted: true, want: true},
		"gap inside the batch":         {batches: partial, want: true},
		"gap before the first record":  {batches: spec{base: 5}.build(t), empty: true, trusted: true},
		"the same in a log in doubt":   {batches: spec{base: 5}.build(t), empty: true, want: true},
		"first read of a checked log":  {batches: slices.Concat(spec{}.build(t), spec{base: 5}.build(t)), empty: true, trusted: true},
		"first read of a log in doubt": {batches: slices.Concat(spec{}.build(t), spec{base: 5}.build(t)), empty: true, want: true},
	} {
		fsys := memFS(t)
		l, _ := mustOpen(t, options(fsys))
		if !c.empty {
			follow(t, l, spec{})
		}
		if err := l.NoteGaps(c.batches, c.trusted); err != nil {
			t.Fatal(err)
		}
		reopened, _ := mustOpen(t, options(fsys.CrashClone(vfs.CrashConfig{})))
		if l.Unchecked() != c.want || reopened.Unchecked() != c.want {
			t.Errorf("%s: unchecked is %v, and %v after a power loss", name, l.Unchecked(), reopened.Unchecked())
		}
	}
}

// missedAbort returns a log that took an aborted record at offset 3 for part of a later
// committed transaction, and an assembled repair of it.
func missedAbort(t *testing.T, fsys vfs.FS) (*Log, *Repair) {
	t.Helper()
	l, _ := openWithCheckpoints(t, fsys, nil)
	var upstream []byte
	for base := range types.Offset(20) {
		raw := spec{base: base, size: 150, key: "k", pid: 7, txn: true}.build(t)
		switch base {
		case 3, 12:
		case 4:
			continue // the abort marker
		case 13:
			raw = batch.NewMarker(batch.Commit, 7, 0, 0, 0)
			batch.Stamp(raw, base, 0)
		default:
			raw = spec{base: base, size: 150, key: "k"}.build(t)
		}
		if base != 3 {
			upstream = append(upstream, raw...)
		}
		if err := l.NoteGaps(raw, true); err != nil {
			t.Fatal(err)
		}
		mustFollow(t, l, raw)
	}
	l.SetHighWatermark(20)
	r, err := l.StartRepair(l.BeginCheck())
	if err != nil {
		t.Fatal(err)
	}
	follow(t, l, spec{base: 20, key: "k"})
	if err := errors.Join(r.Prepend(upstream), r.Assemble(0), l.Flush(), l.writeCheckpoints()); err != nil {
		t.Fatal(err)
	}
	return l, r
}

func TestRepairSurvivesACrashAtEveryStep(t *testing.T) {
	l, r := missedAbort(t, memFS(t))
	before := pictureOf(t, l)
	if err := l.FinishRepair(r, 20); err != nil {
		t.Fatal(err)
	}
	after := pictureOf(t, l)
	if l.Unchecked() || len(after.Bytes) >= len(before.Bytes) || after.End != 21 || l.Cleaned() != 20 {
		t.Fatalf("unchecked: %v, %d bytes of %d, log end %d, cleaned to %d", l.Unchecked(), len(after.Bytes), len(before.Bytes), after.End, l.Cleaned())
	}
	atEveryCrash(t, func(fsys vfs.FS) (l *Log) {
		l, r = missedAbort(t, fsys)
		return l
	}, func(l *Log) error {
		if err := l.FinishRepair(r, 20); err != nil {
			return errors.Join(err, ErrOffline) // a failure of the copy alone leaves the log in use
		}
		return nil
	}, func(disk vfs.FS, where string) {
		l, _ := openWithCheckpoints(t, disk, nil)
		if got := pictureOf(t, l); !reflect.DeepEqual(got, after) && (!reflect.DeepEqual(got, before) || !l.Unchecked()) {
			got.Bytes = ""
			t.Fatalf("%s: neither the old log, unchecked, nor the new one: %+v", where, got)
		}
	})
}

func TestAnotherGapVoidsARepair(t *testing.T) {
	l, r := missedAbort(t, memFS(t))
	defer r.Discard()
	if err := l.NoteGaps(spec{base: 30}.build(t), true); err != nil {
		t.Fatal(err)
	}
	want := pictureOf(t, l)
	if err := l.FinishRepair(r, 20); !errors.Is(err, ErrCheckOvertaken) || !l.Unchecked() || !reflect.DeepEqual(pictureOf(t, l), want) {
		t.Errorf("%v, unchecked: %v", err, l.Unchecked())
	}
}

// The skipped offsets could hold the marker of a transaction that the copy has open.
func TestALogStartThatPassesTheCopyVoidsARepair(t *testing.T) {
	l, r := missedAbort(t, memFS(t))
	defer r.Discard()
	follow(t, l, spec{base: 21, key: "k"})
	follow(t, l, spec{base: 22, key: "k"})
	l.SetHighWatermark(23)
	if _, err := l.DeleteRecords(22); err != nil {
		t.Fatal(err)
	}
	if err := l.FinishRepair(r, 20); !errors.Is(err, ErrCheckOvertaken) || !l.Unchecked() {
		t.Errorf("%v, unchecked: %v", err, l.Unchecked())
	}
}

func TestAnUncheckedLogIsCompactedOnlyIfItsCheckIsDeferred(t *testing.T) {
	l, r := missedAbort(t, memFS(t))
	r.Discard()
	l.cfg.Compact = true
	if err := l.Roll(); err != nil {
		t.Fatal(err)
	}
	l.SetHighWatermark(21)
	if c, err := l.StartCompaction(0, CompactionLimits{}); c != nil || err != nil {
		t.Fatalf("a compaction began before the comparison: %v", err)
	}
}

func TestRelaxedSettingsUndoCompaction(t *testing.T) {
	for name, c := range map[string]struct {
		change    func(*Config)
		keepsMore bool
	}{
		"compaction off":    {func(c *Config) { c.Compact = false }, true},
		"a longer lag":      {func(c *Config) { c.MinCompactionLagMs++ }, true},
		"longer tombstones": {func(c *Config) { c.DeleteRetentionMs++ }, true},
		"another setting":   {func(c *Config) { c.MaxCompactionLagMs-- }, false},
	} {
		for _, finished := range []bool{false, true} {
			l, r := missedAbort(t, memFS(t))
			r.Discard()
			l.cfg.Compact = true
			if err := errors.Join(l.MarkChecked(l.BeginCheck()), l.Roll()); err != nil {
				t.Fatal(err)
			}
			l.SetHighWatermark(21)
			compaction, err := l.StartCompaction(0, CompactionLimits{})
			if compaction == nil {
				t.Fatalf("no compaction began: %v", err)
			}
			finish := func() { _, err = l.FinishCompaction(compaction, compaction.Run(t.Context())) }
			if finished {
				finish()
			}
			next := l.cfg
			c.change(&next)
			if lacks := l.MayLack(next.Compaction()); lacks != (c.keepsMore && finished) {
				t.Errorf("%s, finished %v: MayLack is %v", name, finished, lacks)
			}
			if finished { // the settings change while the node is down
				o := l.o
				if o.Config = next; l.Close() != nil {
					t.Fatal("cannot close the log")
				}
				if l, _, err = Open(o); err != nil {
					t.Fatal(err)
				}
			}
			l.UpdateConfig(next)
			if err := l.NoteSourceConfig(); err != nil {
				t.Fatal(err)
			}
			if !finished {
				finish()
			}
			if l.Unchecked() != (c.keepsMore && finished) || errors.Is(err, ErrCompactionOvertaken) != (c.keepsMore && !finished) {
				t.Errorf("%s, finished %v: unchecked %v, %v", name, finished, l.Unchecked(), err)
			}
		}
	}
}

// The cleaner chooses a log some time before it starts on it.
func TestNoCompactionStartsAfterItIsTurnedOff(t *testing.T) {
	l, r := missedAbort(t, memFS(t))
	r.Discard()
	next := l.cfg
	next.Compact = true
	l.UpdateConfig(next)
	mustDo(t, errors.Join(l.MarkChecked(l.BeginCheck()), l.Roll()))
	l.SetHighWatermark(21)
	if l.Cleanable(0, nil).DirtyBytes == 0 {
		t.Fatal("the log has nothing to compact")
	}
	next.Compact = false
	l.UpdateConfig(next)
	if compaction, err := l.StartCompaction(0, CompactionLimits{}); compaction != nil || err != nil {
		t.Errorf("a compaction has started, or failed to: %v", err)
	}
}

func TestAMarkForRelaxedSettingsSurvivesAFullDisk(t *testing.T) {
	mem := memFS(t)
	disk := faultfs.New(mem)
	o := options(disk)
	o.Config.Compact = true
	l, _ := mustOpen(t, o)
	if err := l.NoteGaps(spec{base: 5}.build(t), true); err != nil {
		t.Fatal(err)
	}
	o.Config.Compact = false
	l.UpdateConfig(o.Config)
	disk.Inject(faultfs.Rule{Kinds: faultfs.Create, Pattern: UncheckedFile, Times: 1, Err: syscall.ENOSPC})
	if err := l.NoteSourceConfig(); err == nil || !l.Unchecked() {
		t.Fatalf("not marked on a full disk: %v", err)
	}
	if err := l.NoteSourceConfig(); err != nil {
		t.Fatal(err)
	}
	if reopened, _ := mustOpen(t, options(mem.CrashClone(vfs.CrashConfig{}))); !reopened.Unchecked() {
		t.Error("the mark is gone after a restart")
	}
}
