package nodecmd

import (
	"io/fs"
	"log/slog"
	"math"
	"os"
	"path"
	"runtime/debug"
	"strconv"
	"strings"
	"syscall"
)

// limitHeap makes the garbage collector aware of a cap on the process's memory. Otherwise it lets
// the heap grow to twice the live data, whatever the cap.
func limitHeap(log *slog.Logger) {
	limit := cgroupMemory(os.DirFS("/"))
	var data syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_DATA, &data) == nil {
		limit = min(limit, data.Cur/4*3) // this limit also counts memory that was returned to the system
	}
	if os.Getenv("GOMEMLIMIT") == "" && limit < 1<<50 {
		debug.SetMemoryLimit(int64(limit / 3 * 2))
		log.Debug("heap target set from the memory limit", "limit", limit)
	}
}

// cgroupMemory returns the lowest limit of the process's cgroup and its ancestors.
func cgroupMemory(root fs.FS) uint64 {
	files := []string{"memory.max", "memory/memory.limit_in_bytes"} // a container's own, in v2 and v1
	groups, _ := fs.ReadFile(root, "proc/self/cgroup")              // absent on other systems
	for line := range strings.Lines(string(groups)) {
		for dir, ok := strings.CutPrefix(strings.TrimSpace(line), "0::"); ok && len(dir) > 1; dir = path.Dir(dir) {
			files = append(files, dir+"/memory.max")
		}
	}
	limit := uint64(math.MaxUint64)
	for _, name := range files {
		text, _ := fs.ReadFile(root, path.Join("sys/fs/cgroup", name))
		if n, err := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 64); err == nil {
			limit = min(limit, n)
		}
	}
	return limit
}
