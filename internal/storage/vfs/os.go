package vfs

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"slices"
	"syscall"
)

// OS is the real file system of this machine.
func OS() FS { return osFS{descriptors} }

type osFS struct{ table *descriptorTable }

const (
	fileMode = 0o600
	dirMode  = 0o700
)

func (o osFS) open(name string, flag int) (File, error) { return o.table.open(name, flag) }

func (o osFS) Create(name string) (File, error) {
	return o.open(name, os.O_RDWR|os.O_CREATE|os.O_TRUNC)
}
func (o osFS) Open(name string) (File, error)          { return o.open(name, os.O_RDONLY) }
func (o osFS) OpenReadWrite(name string) (File, error) { return o.open(name, os.O_RDWR|os.O_CREATE) }
func (osFS) Link(from, to string) error                { return os.Link(from, to) }
func (osFS) MkdirAll(dir string) error                 { return os.MkdirAll(dir, dirMode) }

func (o osFS) Remove(name string) error {
	return o.table.replace(name, "", func() error { return os.Remove(name) })
}

func (o osFS) RemoveAll(name string) error {
	return o.table.withDescriptor(func() error {
		return o.table.replace(name, "", func() error { return os.RemoveAll(name) })
	})
}

func (o osFS) Rename(from, to string) error {
	return o.table.replace(to, from, func() error { return os.Rename(from, to) })
}

func (o osFS) List(dir string) ([]string, error) {
	d, err := o.table.openUntracked(dir, os.O_RDONLY)
	if err != nil {
		return nil, err
	}
	names, err := d.Readdirnames(-1)
	if err := errors.Join(err, d.Close()); err != nil {
		return nil, err
	}
	slices.Sort(names)
	return names, nil
}

func (osFS) Stat(name string) (Info, error) {
	st, err := os.Stat(name)
	if err != nil {
		return Info{}, err
	}
	info := Info{Size: st.Size(), ModTime: st.ModTime(), IsDir: st.IsDir(), Links: 1}
	if sys, ok := st.Sys().(*syscall.Stat_t); ok {
		info.Links = int(sys.Nlink)
	}
	return info, nil
}

func (o osFS) SyncDir(dir string) error {
	d, err := o.table.openUntracked(dir, os.O_RDONLY|syscall.O_DIRECTORY)
	if err != nil {
		return err
	}
	if err := syncTogether(d, d.Sync); err != nil {
		return errors.Join(&fs.PathError{Op: "syncdir", Path: dir, Err: err}, d.Close())
	}
	return d.Close()
}

func (osFS) Lock(name string) (io.Closer, error) {
	f, err := os.OpenFile(name, os.O_RDWR|os.O_CREATE, fileMode)
	if err != nil {
		return nil, err
	}
	if err := flock(f); err != nil {
		return nil, errors.Join(&fs.PathError{Op: "lock", Path: name, Err: err}, f.Close())
	}
	return heldLock{f}, nil
}

// heldLock unlocks before it closes. A child process that has not yet called exec shares the
// descriptor, and would otherwise keep the lock.
type heldLock struct{ file *os.File }

func (l heldLock) Close() error { return errors.Join(unlock(l.file), l.file.Close()) }

func (osFS) FreeBytes(dir string) (int64, error) { return freeBytes(dir) }

// TotalBytes implements Sized.
func (osFS) TotalBytes(dir string) (int64, error) { return totalBytes(dir) }

// syncTogether makes f durable by own, or with others that wait on the same file system.
func syncTogether(f *os.File, own func() error) error {
	if g := groupOf(f); g != nil {
		return g.sync(own)
	}
	return own()
}
