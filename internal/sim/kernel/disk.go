package kernel

import (
	"errors"
	"io"
	"io/fs"
	"syscall"

	"tidemark/internal/storage/vfs"
)

// LogDir is the log directory of every simulated node.
const LogDir = "/data"

// errDead is what a process that has crashed would see, if it could see anything.
var errDead = errors.New("the process has crashed")

// DiskOp is a kind of operation that changes what a crash leaves.
type DiskOp uint16

const (
	OpCreate DiskOp = 1 << iota
	OpRemove
	OpRename
	OpLink
	opMkdir
	OpSyncDir
	OpWrite
	OpTruncate
	OpSync
)

// DiskOpNames name the operations in stories, probes and errors.
var DiskOpNames = map[DiskOp]string{
	OpCreate: "create", OpRemove: "remove", OpRename: "rename", OpLink: "link", opMkdir: "mkdir", OpSyncDir: "sync folder",
	OpWrite: "write", OpTruncate: "truncate", OpSync: "sync",
}

// Disk is what one process of a node sees of its disk. It can stop the process
// before any operation that changes the disk: from then on nothing it does has an effect.
type Disk struct {
	mem  *vfs.Mem
	Dead bool
	// CrashIn is how many changing operations are let through before the
	// process stops, -1: it isn't to stop.
	CrashIn int
	Crashed func(op DiskOp, name string)
	// FailIn is how many operations of FailKinds are let through before one
	// fails, -1: none is to. FailLate: it is carried out all the same.
	FailIn    int
	FailKinds DiskOp
	FailLate  bool
	Failed    func(op DiskOp, name string)
	locks     []io.Closer // what the process holds; its end frees them
}

// NewDisk returns a view of mem with no fault scheduled.
func NewDisk(mem *vfs.Mem) *Disk { return &Disk{mem: mem, CrashIn: -1, FailIn: -1} }

// around runs one changing operation, or what becomes of it.
func (d *Disk) around(op DiskOp, name string, do func() error) error {
	if d.Dead {
		return errDead
	}
	if d.CrashIn == 0 {
		d.CrashIn, d.Dead = -1, true
		d.Crashed(op, name)
		return errDead
	}
	if d.CrashIn > 0 {
		d.CrashIn--
	}
	if d.FailIn >= 0 && op&d.FailKinds != 0 {
		if d.FailIn == 0 {
			d.FailIn = -1
			d.Failed(op, name)
			// As the operating system's: it names the file, by which an error of the disk is told from others.
			err := error(&fs.PathError{Op: DiskOpNames[op], Path: name, Err: syscall.EIO})
			if d.FailLate {
				err = errors.Join(err, do())
			}
			return err
		}
		d.FailIn--
	}
	return do()
}

func (d *Disk) open(op DiskOp, name string, do func() (vfs.File, error)) (vfs.File, error) {
	var f vfs.File
	var err error
	if op == 0 {
		if d.Dead {
			return nil, errDead
		}
		f, err = do()
	} else {
		err = d.around(op, name, func() (err error) { f, err = do(); return err })
	}
	if err != nil {
		return nil, err
	}
	return &diskFile{d: d, f: f}, nil
}

// Create implements vfs.FS.
func (d *Disk) Create(name string) (vfs.File, error) {
	return d.open(OpCreate, name, func() (vfs.File, error) { return d.mem.Create(name) })
}

// Open implements vfs.FS.
func (d *Disk) Open(name string) (vfs.File, error) {
	return d.open(0, name, func() (vfs.File, error) { return d.mem.Open(name) })
}

// OpenReadWrite implements vfs.FS.
func (d *Disk) OpenReadWrite(name string) (vfs.File, error) {
	return d.open(OpCreate, name, func() (vfs.File, error) { return d.mem.OpenReadWrite(name) })
}

// Remove implements vfs.FS.
func (d *Disk) Remove(name string) error {
	return d.around(OpRemove, name, func() error { return d.mem.Remove(name) })
}

// RemoveAll implements vfs.FS.
func (d *Disk) RemoveAll(name string) error {
	return d.around(OpRemove, name, func() error { return d.mem.RemoveAll(name) })
}

// Rename implements vfs.FS.
func (d *Disk) Rename(from, to string) error {
	return d.around(OpRename, to, func() error { return d.mem.Rename(from, to) })
}

// Link implements vfs.FS.
func (d *Disk) Link(from, to string) error {
	return d.around(OpLink, to, func() error { return d.mem.Link(from, to) })
}

// MkdirAll implements vfs.FS.
func (d *Disk) MkdirAll(dir string) error {
	return d.around(opMkdir, dir, func() error { return d.mem.MkdirAll(dir) })
}

// List implements vfs.FS.
func (d *Disk) List(dir string) ([]string, error) {
	if d.Dead {
		return nil, errDead
	}
	return d.mem.List(dir)
}

// Stat implements vfs.FS.
func (d *Disk) Stat(name string) (vfs.Info, error) {
	if d.Dead {
		return vfs.Info{}, errDead
	}
	return d.mem.Stat(name)
}

// SyncDir implements vfs.FS.
func (d *Disk) SyncDir(dir string) error {
	return d.around(OpSyncDir, dir, func() error { return d.mem.SyncDir(dir) })
}

// Lock implements vfs.FS.
func (d *Disk) Lock(name string) (io.Closer, error) {
	l, err := d.mem.Lock(name)
	if err == nil {
		d.locks = append(d.locks, l)
	}
	return l, err
}

// Unlock frees what the process held.
func (d *Disk) Unlock() {
	for _, l := range d.locks {
		_ = l.Close() // it may be free already
	}
}

// FreeBytes implements vfs.FS.
func (d *Disk) FreeBytes(dir string) (int64, error) { return d.mem.FreeBytes(dir) }

// diskFile is an open file of a process.
type diskFile struct {
	d *Disk
	f vfs.File
}

// ReadAt implements vfs.File.
func (f *diskFile) ReadAt(b []byte, off int64) (int, error) {
	if f.d.Dead {
		return 0, errDead
	}
	return f.f.ReadAt(b, off)
}

// WriteAt implements vfs.File.
func (f *diskFile) WriteAt(b []byte, off int64) (n int, err error) {
	err = f.d.around(OpWrite, f.f.Name(), func() (err error) { n, err = f.f.WriteAt(b, off); return err })
	if err != nil {
		n = 0
	}
	return n, err
}

// Close implements vfs.File.
func (f *diskFile) Close() error { return f.f.Close() }

// Name implements vfs.File.
func (f *diskFile) Name() string { return f.f.Name() }

// Size implements vfs.File.
func (f *diskFile) Size() (int64, error) { return f.f.Size() }

// Truncate implements vfs.File.
func (f *diskFile) Truncate(size int64) error {
	return f.d.around(OpTruncate, f.f.Name(), func() error { return f.f.Truncate(size) })
}

// Sync implements vfs.File.
func (f *diskFile) Sync() error { return f.d.around(OpSync, f.f.Name(), f.f.Sync) }

// SyncData implements vfs.File.
func (f *diskFile) SyncData() error { return f.d.around(OpSync, f.f.Name(), f.f.SyncData) }

// Preallocate implements vfs.File.
func (f *diskFile) Preallocate(off, n int64) error { return f.f.Preallocate(off, n) }

// Fd implements vfs.File.
func (f *diskFile) Fd() (uintptr, bool) { return 0, false }

// ReleaseFd has nothing to release.
func (f *diskFile) ReleaseFd() {}

var _ vfs.FS = (*Disk)(nil)

// UsedBytes is the size of all files under dir.
func UsedBytes(m *vfs.Mem, dir string) int64 {
	names, err := m.List(dir)
	if err != nil {
		return 0
	}
	var sum int64
	for _, name := range names {
		info, err := m.Stat(dir + "/" + name)
		switch {
		case err != nil:
		case info.IsDir:
			sum += UsedBytes(m, dir+"/"+name)
		default:
			sum += info.Size
		}
	}
	return sum
}
