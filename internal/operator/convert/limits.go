package convert

import (
	"fmt"
	"math"
	"os"
	"strconv"
	"strings"
	"syscall"
)

// jvmAllowance covers what Kafka maps and opens besides its segments, such as jars, threads and connections.
const jvmAllowance = 1000

// limits are what the system allows one process.
type limits struct {
	mappings, files int
}

// systemLimits returns the largest number for a limit that the system does not show. The JVM raises its limit of
// open files to the hard one, and this process's is the best guess at Kafka's.
func systemLimits() limits {
	l := limits{mappings: math.MaxInt, files: math.MaxInt}
	text, _ := os.ReadFile("/proc/sys/vm/max_map_count")
	if n, err := strconv.Atoi(strings.TrimSpace(string(text))); err == nil {
		l.mappings = n
	}
	var files syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files); err == nil {
		l.files = int(min(files.Max, math.MaxInt))
	}
	return l
}

// shortfalls names the limits that are too low for Kafka. It keeps every segment open, and maps each of a segment's
// two indexes from its first use on.
func (l limits) shortfalls(segments int) (found []string) {
	if needed := 2*segments + jvmAllowance; needed > l.mappings {
		found = append(found, fmt.Sprintf("Kafka can fail until vm.max_map_count is above %d", needed))
	}
	if needed := segments + jvmAllowance; needed > l.files {
		found = append(found, fmt.Sprintf("Kafka needs a limit of more than %d open files (ulimit -n, LimitNOFILE), "+
			"and Tidemark has %d", needed, l.files))
	}
	return found
}
