package reserve

import (
	"path/filepath"
	"syscall"
	"testing"

	"tidemark/internal/storage/vfs"
)

const mib = 1 << 20

// smallDisk counts the space that files take on a disk of 100 MiB.
type smallDisk struct {
	vfs.FS
	used map[string]int64
}

func (*smallDisk) TotalBytes(string) (int64, error) { return 100 * mib, nil }

func (d *smallDisk) FreeBytes(string) (int64, error) { return d.free(), nil }

func (d *smallDisk) free() int64 {
	free := int64(100 * mib)
	for _, n := range d.used {
		free -= n
	}
	return free
}

func (d *smallDisk) Remove(name string) error { delete(d.used, name); return nil }

func (d *smallDisk) Create(name string) (vfs.File, error) { return smallFile{disk: d, name: name}, nil }

type smallFile struct {
	vfs.File
	disk *smallDisk
	name string
}

func (f smallFile) Name() string           { return f.name }
func (smallFile) Close() error             { return nil }
func (f smallFile) Truncate(n int64) error { f.disk.used[f.name] = n; return nil }

func (f smallFile) WriteAt(b []byte, off int64) (int, error) {
	return len(b), f.Preallocate(off, int64(len(b)))
}

func (f smallFile) Preallocate(_, n int64) error {
	if n > f.disk.free() {
		return syscall.ENOSPC
	}
	f.disk.used[f.name] += n
	return nil
}

// guarded returns a disk with a reserve of 16 MiB.
func guarded(t *testing.T) (*FS, *smallDisk) {
	t.Helper()
	disk := &smallDisk{used: map[string]int64{}}
	r := New(disk, func(name string) Class { return map[string]Class{"bulk": Bulk, "state": State}[filepath.Base(name)] })
	if err := r.Guard("/d", 16*mib); err != nil {
		t.Fatal(err)
	}
	poll(t, r, disk, 84, false)
	return r, disk
}

func poll(t *testing.T, r *FS, disk *smallDisk, freeMiB int64, full bool) {
	t.Helper()
	if err := r.Poll(); err != nil || disk.free() != freeMiB*mib || r.Full("/d") != full {
		t.Fatalf("%d MiB free, full %v, error %v; want %d, %v", disk.free()/mib, r.Full("/d"), err, freeMiB, full)
	}
}

// fill writes to a file until it is rejected, and checks how much was accepted.
func fill(t *testing.T, r *FS, name string, wantMiB int) {
	t.Helper()
	f, err := r.Create("/d/" + name)
	n, chunk := -1, make([]byte, mib)
	for ; err == nil; n++ {
		_, err = f.WriteAt(chunk, 0)
	}
	if n != wantMiB || !vfs.IsNoSpace(err) {
		t.Fatalf("%s took %d MiB, want %d: %v", name, n, wantMiB, err)
	}
}

func TestRecordsStopBeforeTheDiskIsFull(t *testing.T) {
	r, disk := guarded(t)
	fill(t, r, "bulk", 81)
	poll(t, r, disk, 3, true)
	poll(t, r, disk, 19, true)
	fill(t, r, "bulk", 0)
	fill(t, r, "state", 11)
	fill(t, r, "checkpoint", 8)
	delete(disk.used, "/d/bulk")
	poll(t, r, disk, 65, false)
}

func TestReserveOutlastsAnotherWriter(t *testing.T) {
	r, disk := guarded(t)
	disk.used["other"] = 82 * mib
	poll(t, r, disk, 2, true)
	disk.used["other"] = 84 * mib
	poll(t, r, disk, 16, true)
}

func TestCheckpointSucceedsBetweenPolls(t *testing.T) {
	r, disk := guarded(t)
	disk.used["other"] = 84 * mib
	fill(t, r, "checkpoint", 16)
}
