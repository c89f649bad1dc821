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
	var faulty atomic.Bool // from the first fault on, every file answers for itself
	return &syncGroup{all: func(waiters int) bool {
		if faulty.Load() || dirtyBytes() > min(int64(waiters)*syncDirtyPerWaiter, syncDirtyMax) {
			return false
		}
		if err := unix.Syncfs(int(root.Fd())); err != nil {
			faulty.Store(true)
		}
		return !faulty.Load()
	}}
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
