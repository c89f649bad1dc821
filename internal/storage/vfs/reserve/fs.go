package reserve

import (
	"errors"
	"io/fs"
	"path/filepath"
	"syscall"
	"time"

	"tidemark/internal/storage/vfs"
)

// Class says how much of the reserve a file may use.
type Class int

const (
	// Essential files, such as checkpoints, may use all of it.
	Essential Class = iota
	// State files, such as the log of committed offsets, may use half.
	State
	// Bulk files may use none.
	Bulk
)

// Disk is a file system of known size.
type Disk interface {
	vfs.FS
	vfs.Sized
}

// FS is a file system with a reserve in some of its directories.
type FS struct {
	Disk
	classify func(name string) Class
	dirs     []*directory
}

// New wraps a disk. It reserves nothing until Guard and Poll are called.
func New(disk Disk, classify func(name string) Class) *FS { return &FS{Disk: disk, classify: classify} }

// Guard sets a directory's reserve to size bytes, or a quarter of the disk if that is less.
// The reserve of an earlier process is released, so that startup can use the space until the
// first Poll. The caller holds the directory's lock and does not use r concurrently yet.
func (r *FS) Guard(path string, size int64) error {
	total, err := r.TotalBytes(path)
	if err != nil {
		return err
	}
	d := &directory{fs: r.Disk, path: path, size: min(size, total/4)}
	if d.size > 0 {
		r.dirs = append(r.dirs, d)
	}
	return d.releaseLocked()
}

// Poll updates every reserve. Call it several times a second.
func (r *FS) Poll() (err error) {
	for _, d := range r.dirs {
		err = errors.Join(err, d.poll())
	}
	return err
}

// Full reports whether bulk writes below a path are rejected.
func (r *FS) Full(path string) bool {
	d := r.directoryOf(path)
	return d != nil && d.full.Load()
}

func (r *FS) directoryOf(name string) *directory {
	for _, d := range r.dirs {
		if rest, err := filepath.Rel(d.path, name); err == nil && filepath.IsLocal(rest) {
			return d
		}
	}
	return nil
}

// FreeBytes implements vfs.FS. A released reserve does not count as free space.
func (r *FS) FreeBytes(dir string) (int64, error) {
	d := r.directoryOf(dir)
	switch {
	case d != nil && d.full.Load():
		return 0, nil
	case d == nil || d.path != dir:
		return r.Disk.FreeBytes(dir)
	}
	// A status report asks once per partition, and no disk takes a gigabyte within a millisecond.
	if m := d.measured.Load(); m != nil && m.free > 1<<30 && time.Since(m.at) < time.Millisecond {
		return m.free, nil
	}
	free, err := r.Disk.FreeBytes(dir)
	if err == nil {
		d.measured.Store(&measurement{free, time.Now()})
	}
	return free, err
}

type measurement struct {
	free int64
	at   time.Time
}

// SyncAll implements vfs.BulkSyncer.
func (r *FS) SyncAll(dirs []string) bool { return vfs.SyncAll(r.Disk, dirs) }

// ReadFile implements vfs.FileReader.
func (r *FS) ReadFile(name string, limit int64) ([]byte, error) {
	return vfs.ReadFile(r.Disk, name, limit)
}

// Create implements vfs.FS.
func (r *FS) Create(name string) (vfs.File, error) { return r.open(name, r.Disk.Create) }

// OpenReadWrite implements vfs.FS.
func (r *FS) OpenReadWrite(name string) (vfs.File, error) { return r.open(name, r.Disk.OpenReadWrite) }

func (r *FS) open(name string, open func(string) (vfs.File, error)) (vfs.File, error) {
	d := r.directoryOf(name)
	f, err := open(name)
	if d.releaseFor(err) {
		f, err = open(name)
	}
	if err != nil || d == nil {
		return f, err
	}
	return &file{File: f, dir: d, class: r.classify(name)}, nil
}

type file struct {
	vfs.File
	dir   *directory
	class Class
}

func (f *file) WriteAt(b []byte, off int64) (int, error) {
	if !f.dir.admits(f.class, int64(len(b))) {
		return 0, &fs.PathError{Op: "write", Path: f.Name(), Err: syscall.ENOSPC}
	}
	n, err := f.File.WriteAt(b, off)
	if f.dir.releaseFor(err) && f.class == Essential {
		return f.File.WriteAt(b, off)
	}
	return n, err
}

// Preallocate is skipped on a full disk: retention must still be able to roll a segment.
func (f *file) Preallocate(off, n int64) error {
	if f.dir.full.Load() {
		return nil
	}
	return f.File.Preallocate(off, n)
}
