package vfs

import (
	"cmp"
	"container/list"
	"io/fs"
	"os"
	"slices"
	"sync"
	"syscall"
)

// osFile is an open file whose descriptor may be evicted between uses and reopened on demand.
type osFile struct {
	table *descriptorTable
	name  string
	flag  int

	node  *pathNode     // guarded by table.mu
	entry *list.Element // in table.evictable; guarded by table.mu

	mu     sync.Mutex // guards the following
	f      *os.File   // nil while evicted, and once closed
	users  int
	spared int  // passes of the eviction that still skip it
	dirty  bool // changed since the last sync began
	orphan bool // counted in table.orphans
	closed bool
	id     fileID // zero until the first eviction
	// syncErr is the failure of a sync before an eviction. The kernel reports it only once.
	syncErr error
}

type fileID struct{ device, inode uint64 }

// idOf takes the results of a Stat, and returns the zero value after an error.
func idOf(info fs.FileInfo, err error) fileID {
	if err != nil {
		return fileID{}
	}
	st := info.Sys().(*syscall.Stat_t)
	return fileID{uint64(st.Dev), st.Ino}
}

func (t *descriptorTable) open(name string, flag int) (File, error) {
	f, err := t.openUntracked(name, flag)
	if err != nil {
		return nil, err
	}
	o, path := &osFile{table: t, name: name, flag: flag &^ (os.O_CREATE | os.O_TRUNC), f: f, spared: sparedAfterUse}, absolute(name)
	t.held.Add(1)
	t.mu.Lock()
	defer t.mu.Unlock()
	o.node, o.entry = t.root.find(path, true), t.evictable.PushBack(o)
	o.node.files = append(o.node.files, o)
	return o, nil
}

func (t *descriptorTable) openUntracked(name string, flag int) (f *os.File, err error) {
	err = t.withDescriptor(func() error {
		f, err = openFile(name, flag)
		return err
	})
	return f, err
}

// openFile is os.OpenFile without the five system calls that try to add a file to the network poller.
func openFile(name string, flag int) (*os.File, error) {
	fd, err := openDescriptor(name, flag)
	if err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(fd), name), nil
}

func openDescriptor(name string, flag int) (int, error) {
	for {
		fd, err := syscall.Open(name, flag|syscall.O_CLOEXEC, fileMode)
		if err == nil {
			return fd, nil
		}
		if err != syscall.EINTR {
			return -1, &fs.PathError{Op: "open", Path: name, Err: err}
		}
	}
}

// acquire returns the descriptor, which is not evicted before release.
func (o *osFile) acquire() (*os.File, error) {
	o.mu.Lock()
	o.users++
	o.spared = max(o.spared, sparedAfterUse)
	f := o.f
	o.mu.Unlock()
	if f != nil {
		return f, nil
	}
	err := o.table.withDescriptor(func() error {
		o.table.names.Lock()
		defer o.table.names.Unlock()
		o.mu.Lock()
		defer o.mu.Unlock()
		err := o.reopenLocked()
		f = o.f
		return err
	})
	if err != nil {
		o.release(false)
	}
	return f, err
}

func (o *osFile) release(changed bool) {
	o.mu.Lock()
	o.users--
	if changed {
		o.dirty, o.spared = true, sparedAfterWrite
	}
	o.mu.Unlock()
}

// reopenLocked needs table.names and mu.
func (o *osFile) reopenLocked() error {
	if o.closed {
		return &fs.PathError{Op: "use", Path: o.name, Err: fs.ErrClosed}
	}
	if o.f != nil {
		return nil
	}
	t := o.table
	f, err := openFile(t.pathOf(o), o.flag)
	if err == nil && idOf(f.Stat()) != o.id { // another program replaced it
		_, err = f.Close(), fs.ErrNotExist
	}
	if err != nil {
		return &fs.PathError{Op: "reopen", Path: o.name, Err: err}
	}
	o.f = f
	t.held.Add(1)
	t.mu.Lock()
	defer t.mu.Unlock()
	o.entry = t.evictable.PushBack(o)
	return nil
}

// keepReadable reopens a file that is about to lose its name. Such descriptors cannot be evicted,
// so their number is bounded; beyond it, reads of the removed file fail with ErrNotExist.
func (o *osFile) keepReadable() {
	o.mu.Lock()
	defer o.mu.Unlock()
	if t := o.table; o.f == nil && t.orphans.Load() < t.limit/8 && o.reopenLocked() == nil && !o.orphan {
		o.orphan = true
		t.orphans.Add(1)
	}
}

// evict closes the descriptor if it is idle and its path leads back to the same file.
func (o *osFile) evict() bool {
	if !o.syncIfIdle() {
		return false
	}
	o.table.names.Lock()
	defer o.table.names.Unlock()
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.f == nil || o.spared > 0 {
		return false
	}
	if o.id == (fileID{}) {
		o.id = idOf(o.f.Stat())
	}
	if o.id == (fileID{}) || o.id != idOf(os.Stat(o.table.pathOf(o))) || o.users > 0 || o.dirty {
		return false
	}
	o.noteEvictionLocked(o.dropLocked())
	return true
}

// syncIfIdle prepares an eviction. Without a descriptor, the kernel may forget a failed writeback.
func (o *osFile) syncIfIdle() bool {
	if !o.mu.TryLock() {
		return false
	}
	defer o.mu.Unlock()
	if o.f == nil || o.users > 0 || o.spared > 0 {
		o.spared = max(o.spared-1, 0)
		return false
	}
	if o.dirty {
		o.dirty = false
		o.noteEvictionLocked(syncTogether(o.f, func() error { return syncData(o.f) }))
	}
	return true
}

func (o *osFile) noteEvictionLocked(err error) {
	if err != nil {
		o.syncErr = cmp.Or(o.syncErr, err)
		o.table.evictionFailed.Store(true)
	}
}

func (o *osFile) dropLocked() error {
	t, err := o.table, o.f.Close()
	o.f = nil
	t.held.Add(-1)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.evictable.Remove(o.entry)
	o.entry = nil
	return err
}

func (o *osFile) Close() (err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.closed {
		return &fs.PathError{Op: "close", Path: o.name, Err: fs.ErrClosed}
	}
	if o.closed = true; o.f != nil {
		err = o.dropLocked()
	}
	if o.orphan {
		o.table.orphans.Add(-1)
	}
	o.table.mu.Lock()
	defer o.table.mu.Unlock()
	o.node.files = slices.DeleteFunc(o.node.files, func(other *osFile) bool { return other == o })
	o.node.prune()
	return cmp.Or(failedSync(o.syncErr), err)
}

func (o *osFile) use(changes bool, op func(*os.File) error) error {
	f, err := o.acquire()
	if err != nil {
		return err
	}
	defer o.release(changes)
	return op(f)
}

func (o *osFile) Name() string { return o.name }

func (o *osFile) ReadAt(b []byte, off int64) (n int, err error) {
	err = o.use(false, func(f *os.File) error {
		n, err = f.ReadAt(b, off)
		return err
	})
	return n, err
}

func (o *osFile) WriteAt(b []byte, off int64) (n int, err error) {
	err = o.use(true, func(f *os.File) error {
		n, err = f.WriteAt(b, off)
		return err
	})
	return n, err
}

func (o *osFile) Size() (size int64, err error) {
	err = o.use(false, func(f *os.File) error {
		info, err := f.Stat()
		if err == nil {
			size = info.Size()
		}
		return err
	})
	return size, err
}

func (o *osFile) Truncate(size int64) error {
	return o.use(true, func(f *os.File) error { return f.Truncate(size) })
}

func (o *osFile) Preallocate(off, n int64) error {
	return o.use(false, func(f *os.File) error { return preallocate(f, off, n) })
}

func (o *osFile) Sync() error     { return o.sync((*os.File).Sync) }
func (o *osFile) SyncData() error { return o.sync(syncData) }

func (o *osFile) sync(own func(*os.File) error) error {
	return o.use(false, func(f *os.File) error {
		o.mu.Lock()
		earlier := o.syncErr
		o.dirty = false
		o.mu.Unlock()
		return cmp.Or(earlier, syncTogether(f, func() error { return own(f) }))
	})
}

// Fd lends a bounded number of descriptors, because a slow client can keep one for long.
func (o *osFile) Fd() (uintptr, bool) {
	if o.table.lent.Add(1) <= o.table.limit/16 {
		if f, err := o.acquire(); err == nil {
			return f.Fd(), true
		}
	}
	o.table.lent.Add(-1)
	return 0, false
}

func (o *osFile) ReleaseFd() {
	o.release(false)
	o.table.lent.Add(-1)
}
