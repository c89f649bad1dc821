package nodecmd

import (
	"math"
	"testing"
	"testing/fstest"
)

func TestCgroupMemory(t *testing.T) {
	for want, root := range map[uint64]fstest.MapFS{
		math.MaxUint64: {},
		1:              {"sys/fs/cgroup/memory.max": {Data: []byte("1\n")}},
		2:              {"sys/fs/cgroup/memory/memory.limit_in_bytes": {Data: []byte("2\n")}},
		3: {
			"proc/self/cgroup":             {Data: []byte("0::/a/b\n")},
			"sys/fs/cgroup/a/b/memory.max": {Data: []byte("max\n")},
			"sys/fs/cgroup/a/memory.max":   {Data: []byte("3\n")},
		},
	} {
		if got := cgroupMemory(root); got != want {
			t.Errorf("got %d, want %d", got, want)
		}
	}
}
