package log

import (
	"errors"
	"sync/atomic"
	"testing"

	"tidemark/internal/storage/vfs"
)

// countingFS counts the files that are open.
type countingFS struct {
	vfs.FS
	open atomic.Int64
}

type countedFile struct {
	vfs.File
	fs *countingFS
}

func (f countedFile) Close() error {
	f.fs.open.Add(-1)
	return f.File.Close()
}

func (c *countingFS) count(f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	c.open.Add(1)
	return countedFile{f, c}, nil
}

func (c *countingFS) Create(name string) (vfs.File, error) { return c.count(c.FS.Create(name)) }
func (c *countingFS) Open(name string) (vfs.File, error)   { return c.count(c.FS.Open(name)) }
func (c *countingFS) OpenReadWrite(name string) (vfs.File, error) {
	return c.count(c.FS.OpenReadWrite(name))
}

// A file that stays open keeps its disk space after retention or a deletion has removed it.
func TestAClosedLogLeavesNoFileOpen(t *testing.T) {
	fsys := &countingFS{FS: memFS(t)}
	for _, c := range []struct {
		name        string
		clean, torn bool
	}{
		{name: "new"},
		{name: "after a clean shutdown", clean: true},
		{name: "after a crash"},
		{name: "torn after a clean shutdown", clean: true, torn: true},
		{name: "torn after a crash", torn: true},
	} {
		o := options(fsys)
		o.CleanShutdown = c.clean
		l, _ := mustOpen(t, o)
		for range 20 {
			lead(t, l, spec{n: 2, size: 40})
		}
		active := l.active().path(logSuffix)
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
		if c.torn {
			put(t, fsys.FS, active, append(get(t, fsys.FS, active), "torn"...))
			l, _ = mustOpen(t, o)
			if err := errors.Join(l.Roll(), l.Close()); err != nil {
				t.Fatal(err)
			}
		}
		if n := fsys.open.Swap(0); n != 0 {
			t.Errorf("%s: %d files are still open", c.name, n)
		}
	}
}
