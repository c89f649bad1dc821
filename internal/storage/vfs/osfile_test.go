package vfs

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"sync"
	"syscall"
	"testing"
)

// scarce is a real file system with room for 24 descriptors.
type scarce struct {
	osFS
	t   *testing.T
	dir string
}

func newScarce(t *testing.T) scarce {
	return scarce{osFS{&descriptorTable{limit: 32}}, t, t.TempDir() + "/"}
}

func (s scarce) ok(err error) {
	if s.t.Helper(); err != nil {
		s.t.Error(err)
	}
}

// file returns an open file that contains its first name.
func (s scarce) file(name string) File {
	s.ok(os.WriteFile(s.dir+name, []byte(s.dir+name), 0o600))
	f, err := s.OpenReadWrite(s.dir + name)
	s.ok(err)
	return f
}

func (s scarce) check(f File) {
	s.t.Helper()
	b := make([]byte, len(f.Name()))
	if _, err := f.ReadAt(b, 0); err != nil || string(b) != f.Name() {
		s.t.Errorf("%s contains %q: %v", f.Name(), b, err)
	}
}

func (s scarce) evictAll(wantHeld int64) {
	s.t.Helper()
	for s.table.evictOne() {
	}
	if held := s.table.held.Load(); held != wantHeld {
		s.t.Errorf("%d descriptors are held, want %d", held, wantHeld)
	}
}

func TestEvictedFilesSurviveRenamesAndRemovals(t *testing.T) {
	s := newScarce(t)
	s.ok(errors.Join(s.MkdirAll(s.dir+"d"), s.MkdirAll(s.dir+"gone")))
	files := []File{s.file("d/moved"), s.file("renamed"), s.file("replaced"), s.file("removed"), s.file("gone/x")}
	s.evictAll(0)
	s.ok(errors.Join(s.Rename(s.dir+"d", s.dir+"e"), s.Rename(s.dir+"renamed", s.dir+"replaced"), s.Remove(s.dir+"removed"), s.RemoveAll(s.dir+"gone")))
	s.evictAll(3)
	for _, f := range files {
		s.check(f)
		s.ok(f.Close())
	}
	if s.evictAll(0); len(s.table.root.children) > 0 || s.table.orphans.Load() != 0 {
		t.Error("closed files are still tracked")
	}
}

func TestReopeningNeverUsesAnotherFile(t *testing.T) {
	s := newScarce(t)
	f := s.file("a")
	s.ok(s.file("b").Close())
	s.evictAll(0)
	s.ok(os.Rename(s.dir+"b", s.dir+"a"))
	if _, err := f.WriteAt([]byte("x"), 0); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("write to a replaced file: %v", err)
	}
}

func TestLentDescriptorsStayOpen(t *testing.T) {
	s := newScarce(t)
	f := s.file("a")
	for i, want := range []bool{true, true, false} {
		if _, ok := f.Fd(); ok != want {
			t.Errorf("loan %d: %v", i, ok)
		}
	}
	f.ReleaseFd()
	s.evictAll(1)
	f.ReleaseFd()
	s.evictAll(0)
}

func TestSyncFailureDuringEvictionIsReported(t *testing.T) {
	s := newScarce(t)
	f := s.file("a").(*osFile)
	s.ok(f.Truncate(1))
	working := f.f
	f.f, _ = os.Open(f.name)
	s.ok(f.f.Close()) // syncs fail
	s.evictAll(1)
	f.f = working
	s.evictAll(0)
	if f.SyncData() == nil || !IsDiskFault(f.Close()) {
		t.Error("the failure was forgotten")
	}
}

func TestExhaustionEvictsAndRetries(t *testing.T) {
	s := newScarce(t)
	s.file("a")
	s.ok(s.table.withDescriptor(func() error {
		if s.table.held.Load() > 0 {
			return syscall.EMFILE
		}
		return nil
	}))
}

func TestConcurrentUseOfManyFiles(t *testing.T) {
	s := newScarce(t)
	files := make([]File, 200)
	for i := range files {
		files[i] = s.file(fmt.Sprint(i))
	}
	var work sync.WaitGroup
	for worker := range 4 {
		work.Go(func() {
			for i, f := range files {
				if i%4 == worker {
					s.ok(s.Rename(f.Name(), f.Name()+".new"))
				}
				s.check(f)
				s.check(files[i*7%len(files)])
				if held := s.table.held.Load(); held > s.table.limit {
					t.Errorf("%d descriptors", held)
				}
			}
		})
	}
	work.Wait()
	s.evictAll(0)
}

// A start opens many files at once. All of them have then been used recently, as have the busy ones.
func TestWrittenFilesOutlastABurstOfOpens(t *testing.T) {
	s := newScarce(t)
	busy := s.file("busy")
	_, err := busy.WriteAt([]byte("x"), 0)
	s.ok(err)
	for i := range 30 {
		defer s.file(fmt.Sprint(i)).Close()
	}
	if busy.(*osFile).f == nil {
		t.Error("the file that was written was evicted before those that were only opened")
	}
	s.ok(busy.Close())
}
