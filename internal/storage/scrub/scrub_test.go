package scrub

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/vfs"
)

// blankFile has any size, and costs nothing to read.
type blankFile struct{ vfs.File }

func (blankFile) ReadAt(b []byte, _ int64) (int, error) { return len(b), nil }
func (blankFile) Fd() (uintptr, bool)                   { return 0, false }

// segments is a replica with one offset in each segment.
type segments struct {
	topic       string
	count, size int64
	verified    *[]string
}

func (r segments) Name() types.TopicPartition { return types.TopicPartition{Topic: r.topic} }

func (r segments) View() (log.View, bool) {
	return log.View{LogEnd: types.Offset(r.count), Size: r.count * r.size}, true
}

func (r segments) Scrub(_ context.Context, from types.Offset, wrap func(vfs.File) vfs.File) (types.Offset, error) {
	f := wrap(blankFile{})
	for pos := int64(0); pos < r.size; pos += blockBytes {
		if _, err := f.ReadAt(make([]byte, 1), pos); err != nil {
			return from, err
		}
	}
	*r.verified = append(*r.verified, fmt.Sprint(r.topic, from))
	return from + 1, nil
}

// runFor returns the beginnings of the complete passes that a node reports.
func runFor(t *testing.T, d time.Duration, disk vfs.FS, replicas ...Replica) (began []types.Millis) {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	defer cancel()
	Run(ctx, Options{
		Replicas: func() []Replica { return replicas }, FS: disk, Dir: "/", Logger: slog.New(slog.DiscardHandler),
		Now:       func() types.Millis { return types.Millis(time.Now().UnixMilli()) },
		Completed: func(at types.Millis) { began = append(began, at) },
	})
	return began
}

func TestARestartResumesThePass(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var verified []string
		disk, start := vfs.NewMem(), types.Millis(time.Now().UnixMilli())
		a, b := segments{"a", 2, 1 << 30, &verified}, segments{"b", 3, 1 << 30, &verified} // 128 seconds a segment
		if began := runFor(t, 400*time.Second, disk, b, a); began != nil {
			t.Fatalf("a pass has ended early: %v", verified)
		}
		began := runFor(t, time.Hour, disk, b, a)
		if !slices.Equal(verified, []string{"a0", "a1", "b0", "b1", "b2"}) || len(began) != 1 || began[0] > start+2000 {
			t.Fatalf("verified %v in passes that began at %v", verified, began)
		}
		if again := runFor(t, time.Second, disk, b, a); !slices.Equal(again, began) {
			t.Errorf("after a restart, the last pass began at %v instead of %v", again, began)
		}
	})
}

func TestThePace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var verified []string
		small := segments{"a", 5, 1 << 20, &verified}
		if began := runFor(t, 2*time.Second, vfs.NewMem(), small); len(began) != 1 {
			t.Errorf("a small node has verified only %v", verified)
		}
		if began := runFor(t, 2*period+time.Hour, vfs.NewMem(), small); len(began) != 3 {
			t.Errorf("%d passes in two weeks", len(began))
		}
		verified = nil
		runFor(t, period/1000, vfs.NewMem(), segments{"a", 10_000, 1 << 30, &verified})
		if len(verified) != 9 {
			t.Errorf("%d of 10,000 GiB in a thousandth of a week", len(verified))
		}
	})
}

func TestAPacedFileHasTheBytesOfTheRealOne(t *testing.T) {
	want := make([]byte, 2*blockBytes+123)
	_, _ = rand.NewChaCha8([32]byte{}).Read(want)
	disk, name := vfs.OS(), filepath.Join(t.TempDir(), "segment")
	if err := vfs.WriteAtomic(disk, name, want); err != nil {
		t.Fatal(err)
	}
	f, err := disk.Open(name)
	if err != nil {
		t.Fatal(err)
	}
	f = newReader(t.Context(), 1<<40).wrap(f)
	defer f.Close()
	for _, from := range []int64{5000, 0, blockBytes - 1} {
		got, err := io.ReadAll(io.NewSectionReader(f, from, 1<<30))
		if err != nil || !bytes.Equal(got, want[from:]) {
			t.Errorf("from byte %d: %d bytes, %v", from, len(got), err)
		}
	}
}
