package vfs

import (
	"bytes"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"

	"golang.org/x/sys/unix"
)

// syncDirtyMax is how many unwritten bytes the system may hold for a syncfs to
// be cheaper than the fsyncs that it replaces.
// The limit grows with their number, by about what a disk writes in the time of one fsync.
const (
	syncDirtyMax       = 256 << 20
	syncDirtyPerWaiter = 1 << 20
)

// syncGroups holds one group for each file system, by device number.
var syncGroups sync.Map // uint64 → *syncGroup

// groupOf finds the group of an open file's file system; nil if it has none.
func groupOf(f *os.File) *syncGroup {
	var st syscall.Stat_t
	if err := syscall.Fstat(int(f.Fd()), &st); err != nil {
		return nil
	}
	if g, ok := syncGroups.Load(st.Dev); ok {
		return g.(*syncGroup)
	}
	g, _ := syncGroups.LoadOrStore(st.Dev, newSyncGroup(filepath.Dir(f.Name())))
	return g.(*syncGroup)
}

// newSyncGroup makes the group of the file system that dir is on. It keeps dir
// open: a syncfs reports each fault of the file system once to each open file.
func newSyncGroup(dir string) *syncGroup {
	never := &syncGroup{all: func(int) bool { return false }}
	if !reportsSyncFaults(dir) {
		return never
	}
	root, err := os.Open(dir)
	if err != nil {
		return never
	}
	var faulty bool // from the first fault on, every file answers for itself
	// Only one of several concurrent calls would see a fault, so they run one at a time.
	var running sync.Mutex
	var started atomic.Int64
	syncfs := func() bool {
		before := started.Load()
		running.Lock()
		defer running.Unlock()
		if started.CompareAndSwap(before, before+1) { // otherwise one that began after this call has finished
			faulty = faulty || unix.Syncfs(int(root.Fd())) != nil
		}
		return !faulty
	}
	return &syncGroup{syncfs: syncfs, all: func(waiters int) bool {
		return dirtyBytes() <= min(int64(waiters)*syncDirtyPerWaiter, syncDirtyMax) && syncfs()
	}}
}

// syncAllMin is how many directories are worth a sync of the whole file system.
const syncAllMin = 16

// SyncAll implements BulkSyncer.
func (o osFS) SyncAll(dirs []string) bool {
	if len(dirs) == 0 {
		return false
	}
	var first, st syscall.Stat_t
	if syscall.Stat(dirs[0], &first) != nil {
		return false
	}
	for _, dir := range dirs[1:] {
		if syscall.Stat(dir, &st) != nil || st.Dev != first.Dev {
			return false
		}
	}
	// A group created only now could miss earlier faults.
	found, _ := syncGroups.Load(first.Dev)
	g, ok := found.(*syncGroup)
	switch {
	case !ok || g.syncfs == nil:
		return false
	case len(dirs) < syncAllMin:
		ok = g.share()
	default:
		ok = dirtyBytes() <= int64(len(dirs))*syncDirtyPerWaiter && g.syncfs()
	}
	return ok && !o.table.evictionFailed.Load()
}

// reportsSyncFaults says whether syncfs tells of failed writes on the file system of dir.
func reportsSyncFaults(dir string) bool {
	var u unix.Utsname
	var st unix.Statfs_t
	if unix.Uname(&u) != nil || unix.Statfs(dir, &st) != nil {
		return false
	}
	release := u.Release[:]
	if i := bytes.IndexByte(release, 0); i >= 0 {
		release = release[:i]
	}
	return syncfsEqualsFsync(string(release), uint32(st.Type))
}

// syncfsEqualsFsync reports whether syncfs is as strong as an fsync of each file. Older
// kernels drop the result of the file system's own sync step, and file systems such as FUSE
// may not pass syncfs on to their storage.
func syncfsEqualsFsync(release string, fsType uint32) bool {
	switch fsType {
	case unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, unix.BTRFS_SUPER_MAGIC:
		return releaseAtLeast(release, 5, 17)
	}
	return false
}

// releaseAtLeast compares a kernel release such as 6.1.0-13-amd64.
func releaseAtLeast(release string, major, minor int) bool {
	var have [2]int
	for i := range have {
		end := 0
		for end < len(release) && release[end] >= '0' && release[end] <= '9' {
			end++
		}
		n, err := strconv.Atoi(release[:end])
		if err != nil {
			return false
		}
		have[i] = n
		if release = release[end:]; len(release) > 0 {
			release = release[1:]
		}
	}
	return have[0] > major || (have[0] == major && have[1] >= minor)
}

// dirtyBytes is what the system has not written yet; much if it doesn't say.
func dirtyBytes() int64 {
	info, err := os.ReadFile("/proc/meminfo")
	if err != nil {
		return 1 << 62
	}
	for line := range bytes.Lines(info) {
		if rest, ok := bytes.CutPrefix(line, []byte("Dirty:")); ok {
			fields := bytes.Fields(rest)
			if len(fields) == 0 {
				break
			}
			if kib, err := strconv.ParseInt(string(fields[0]), 10, 64); err == nil {
				return kib << 10
			}
		}
	}
	return 1 << 62
}
