package log

import (
	"errors"
	"reflect"
	"testing"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/vfs"
)

// headless returns a log whose records below start are deleted, and all that it once held.
func headless(t *testing.T, fsys vfs.FS, start types.Offset) (*Log, picture) {
	t.Helper()
	l, _ := openWithCheckpoints(t, fsys, nil)
	story(t, l)
	l.SetHighWatermark(40)
	whole := pictureOf(t, l)
	_, deleted := l.DeleteRecords(start)
	_, removed := l.EnforceLimits(0, Limits{})
	if err := errors.Join(deleted, removed, l.Flush(), l.writeCheckpoints()); err != nil {
		t.Fatal(err)
	}
	l.cfg.SegmentBytes = l.cfg.SegmentBytes * 3 / 2 // the copy gets other segment boundaries
	return l, whole
}

func sealedCopy(t *testing.T, l *Log, batches string) *Refetch {
	t.Helper()
	r, err := l.StartRefetch(0)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(r.Append([]byte(batches)), r.Seal()); err != nil {
		t.Fatal(err)
	}
	return r
}

func TestRefetchRestoresTheWholeLog(t *testing.T) {
	for start := types.Offset(1); start <= 40; start++ {
		fsys := memFS(t)
		l, want := headless(t, fsys, start)
		if err := l.FinishRefetch(sealedCopy(t, l, want.Bytes)); err != nil {
			t.Fatalf("log start %d: %v", start, err)
		}
		reopened, _ := openWithCheckpoints(t, fsys.CrashClone(vfs.CrashConfig{}), nil)
		for _, l := range []*Log{l, reopened} {
			if got := pictureOf(t, l); !reflect.DeepEqual(got, want) {
				got.Bytes, want.Bytes = "", ""
				t.Fatalf("log start %d:\ngot  %+v\nwant %+v", start, got, want)
			}
		}
	}
}

func TestRefetchSurvivesACrashAtEveryStep(t *testing.T) {
	var r *Refetch
	var before, after picture
	atEveryCrash(t, func(fsys vfs.FS) (l *Log) {
		l, after = headless(t, fsys, 23)
		before, r = pictureOf(t, l), sealedCopy(t, l, after.Bytes)
		r.options.FS = memFS(t) // a failure to remove the spent copy is not an error
		return l
	}, func(l *Log) error { return l.FinishRefetch(r) }, func(disk vfs.FS, where string) {
		l, _ := openWithCheckpoints(t, disk, nil)
		got := pictureOf(t, l)
		if got.Start == before.Start {
			got.Aborted = before.Aborted // entries below the log start are never served
		}
		if !reflect.DeepEqual(got, before) && !reflect.DeepEqual(got, after) {
			got.Bytes = ""
			t.Fatalf("%s: neither the old log nor the new one: %+v", where, got)
		}
	})
}

func TestRefetchKeepsTheLogUnlessTheCopyFits(t *testing.T) {
	short := shortStory(t, 39, 39).Bytes
	for name, copied := range map[string]string{
		"incomplete":       short,
		"other last batch": short + string(spec{base: 39, epoch: 3, size: 5}.build(t)),
	} {
		l, _ := headless(t, memFS(t), 23)
		want := pictureOf(t, l)
		if err := l.FinishRefetch(sealedCopy(t, l, copied)); !errors.Is(err, ErrRefetchDiffers) || !reflect.DeepEqual(pictureOf(t, l), want) {
			t.Errorf("%s: %v", name, err)
		}
	}
	l, whole := headless(t, memFS(t), 23)
	r := sealedCopy(t, l, whole.Bytes)
	if _, err := l.Cut(30, CutReason{}); err != nil {
		t.Fatal(err)
	}
	if err := l.FinishRefetch(r); !errors.Is(err, ErrRefetchOvertaken) || l.View().LogEnd != 30 {
		t.Errorf("after a truncation: %v, log end %d", err, l.View().LogEnd)
	}
}
