package log

import (
	"errors"
	"testing"
	"time"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/vfs"
)

// quietLog has three synced segments with the same keys, whose files are an hour old.
type quietLog struct {
	*Log
	disk *vfs.Mem
}

func newQuietLog(t *testing.T) quietLog {
	disk := memFS(t)
	disk.SetClock(func() time.Time { return time.Now().Add(-time.Hour) })
	o := options(disk)
	o.TopicID, o.Config.Compact = types.TopicID{1}, true
	o.Now = func() types.Millis { return types.Millis(time.Now().UnixMilli()) }
	l, _ := mustOpen(t, o)
	for base := range types.Offset(6) {
		follow(t, l, spec{base: base, key: "k", ts: o.Now(), size: 350})
	}
	l.SetHighWatermark(5)
	if err := l.Flush(); err != nil {
		t.Fatal(err)
	}
	disk.SetClock(time.Now)
	return quietLog{l, disk}
}

// summaryAfterCrash returns what a start would take from a digest.
func (q quietLog) summaryAfterCrash(t *testing.T, topic types.TopicID, marks Marked, digest int64) (Summary, bool) {
	disk := q.disk.CrashClone(vfs.CrashConfig{KeepBlock: 1, KeepEntry: 1})
	f := TakeFingerprint(disk, testDir, mustList(t, disk))
	if f == nil {
		return Summary{}, false
	}
	return f.Summary(topic, marks, digest)
}

func TestASummaryAgreesWithOpen(t *testing.T) {
	q := newQuietLog(t)
	digest, quietness := Summarize(q.Log)
	marks := q.marked()
	marks.LogStart, marks.Cleaned, marks.Evidence = 1, 2, 3 // the checkpoints may move without a change of the segments
	got, ok := q.summaryAfterCrash(t, q.o.TopicID, marks, digest)

	o := q.o
	o.FS = q.disk.CrashClone(vfs.CrashConfig{})
	o.RecoveryPoint, o.LogStart, o.Cleaned, o.Evidence = marks.RecoveryPoint, marks.LogStart, marks.Cleaned, marks.Evidence
	opened, _ := mustOpen(t, o)
	want := Summary{Start: opened.View().LogStart, End: opened.View().LogEnd, Cleaned: opened.Cleaned()}
	if quietness != Quiet || !ok || got != want {
		t.Errorf("quietness %d, summary %+v (%v), want %+v", quietness, got, ok, want)
	}
	if _, ok := q.summaryAfterCrash(t, types.TopicID{2}, marks, digest); ok {
		t.Error("the summary holds for another topic")
	}
	marks.RecoveryPoint--
	if _, ok := q.summaryAfterCrash(t, q.o.TopicID, marks, digest); ok {
		t.Error("the summary holds for another recovery point")
	}
}

// The crash comes before the checkpoints are written again, so only the directory can show the change.
func TestAChangeVoidsASummary(t *testing.T) {
	cut := func(q quietLog) error {
		_, err := q.Cut(5, CutReason{Cause: CauseTimeline, Order: OrderedByMetadata, LeaderHighWatermark: -1})
		return err
	}
	for name, change := range map[string]func(*testing.T, quietLog) error{
		"append": func(t *testing.T, q quietLog) error {
			follow(t, q.Log, spec{base: 6, key: "k"})
			return nil
		},
		"truncation": func(_ *testing.T, q quietLog) error { return cut(q) },
		"truncation and an append of the same size": func(t *testing.T, q quietLog) error {
			size, err := q.View().Size, cut(q)
			follow(t, q.Log, spec{base: 5, key: "x", ts: q.now(), size: 350})
			if q.View().Size != size {
				return errors.New("the size has changed")
			}
			return err
		},
		"compaction": func(_ *testing.T, q quietLog) error {
			_, err := compactNow(q.Log, q.now())
			return err
		},
		"roll":           func(_ *testing.T, q quietLog) error { return q.Roll() },
		"unchecked gaps": func(_ *testing.T, q quietLog) error { return q.MarkUnchecked() },
		"lost segment":   func(_ *testing.T, q quietLog) error { return q.disk.Remove(q.segs[1].path(logSuffix)) },
	} {
		t.Run(name, func(t *testing.T) {
			q := newQuietLog(t)
			digest, _ := Summarize(q.Log)
			marks := q.marked()
			if _, ok := q.summaryAfterCrash(t, q.o.TopicID, marks, digest); !ok {
				t.Fatal("the unchanged log has no summary")
			}
			if err := change(t, q); err != nil {
				t.Fatal(err)
			}
			if s, ok := q.summaryAfterCrash(t, q.o.TopicID, marks, digest); ok {
				t.Errorf("the summary still holds: %+v", s)
			}
		})
	}
}

func TestLogsThatGetNoSummary(t *testing.T) {
	q := newQuietLog(t)
	want := func(what string, want Quietness) {
		t.Helper()
		if _, got := Summarize(q.Log); got != want {
			t.Errorf("%s: quietness %d, want %d", what, got, want)
		}
	}
	flush := func() {
		if err := q.Flush(); err != nil {
			t.Fatal(err)
		}
	}
	follow(t, q.Log, spec{base: 6, key: "k"})
	want("unsynced", Settling)
	flush()
	q.o.Now = func() types.Millis { return types.Millis(q.lastModified(q.active())) + 1000 }
	want("written a second ago", Settling)
	follow(t, q.Log, spec{base: 7, key: "k", pid: 9, txn: true})
	flush()
	want("an open transaction", Irregular)
}
