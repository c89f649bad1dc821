// Package reserve keeps disk space for metadata and checkpoints, so that a node survives a
// full disk and can still fail over.
//
// Each guarded directory holds a file of preallocated blocks. When free space falls below
// a quarter of that size, the directory is full: bulk writes fail with ENOSPC, and the file
// is deleted to make room for everything else, including the embedded etcd, which does not
// write through this package. Bulk writes resume once the file can be allocated again.
package reserve

import (
	"errors"
	"io/fs"
	"path/filepath"
	"sync"
	"sync/atomic"

	"tidemark/internal/storage/vfs"
)

// FileName is the reserve's file. Its length is 0; only its blocks are allocated.
const FileName = ".disk-reserve"

// exhaustedBytes of free space count as none.
const exhaustedBytes = 64 << 10

// directory is the reserve of one directory.
type directory struct {
	fs   vfs.FS
	path string
	size int64

	measured atomic.Pointer[measurement]
	full     atomic.Bool
	written  atomic.Int64 // bytes of records since free space was last measured

	mu       sync.Mutex // guards the following
	held     bool
	lastFree int64
}

func (d *directory) lowMark() int64 { return d.size / 4 }

// poll measures free space, and releases or allocates the reserve.
func (d *directory) poll() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	free, err := d.fs.FreeBytes(d.path)
	if err != nil {
		return err
	}
	falling := d.lastFree-free > exhaustedBytes
	d.lastFree = free
	switch {
	case !d.held && free >= d.size+2*d.lowMark():
		return d.allocateLocked()
	case !d.held:
		d.full.Store(true)
	case free >= 2*d.lowMark():
		d.full.Store(false)
	case free < d.lowMark():
		d.full.Store(true)
		// Another process that is still filling the disk would take the reserve too.
		if !falling || free < exhaustedBytes {
			return d.releaseLocked()
		}
	}
	return nil
}

func (d *directory) allocateLocked() error {
	f, err := d.fs.Create(filepath.Join(d.path, FileName))
	if err == nil {
		// The first allocation proves the headroom: free space does not show a user's quota.
		err = errors.Join(f.Preallocate(0, d.size+d.lowMark()), f.Truncate(0), f.Preallocate(0, d.size), f.Close())
	}
	d.held = err == nil
	d.full.Store(vfs.IsNoSpace(err))
	if vfs.IsNoSpace(err) {
		return d.releaseLocked()
	}
	return err
}

func (d *directory) releaseLocked() error {
	if err := d.fs.Remove(filepath.Join(d.path, FileName)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	d.held = false
	return nil
}

// releaseFor releases the reserve if err is a lack of space, and reports whether it was.
func (d *directory) releaseFor(err error) bool {
	if d == nil || err == nil || !vfs.IsNoSpace(err) {
		return false
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.full.Store(true)
	return d.releaseLocked() == nil
}

// admits reports whether n more bytes of a class may be written.
func (d *directory) admits(class Class, n int64) bool {
	if class == Essential {
		return true
	}
	// A fast writer could cross the low mark between two polls.
	if !d.full.Load() && d.written.Add(n) >= d.lowMark()/4 {
		d.written.Store(0)
		if !d.hasFree(d.lowMark()) {
			d.full.Store(true)
		}
	}
	if !d.full.Load() {
		return true
	}
	return class == State && d.hasFree(d.size/2+n)
}

// hasFree is true if free space is unknown: the write itself then decides.
func (d *directory) hasFree(n int64) bool {
	free, err := d.fs.FreeBytes(d.path)
	return err != nil || free >= n
}
