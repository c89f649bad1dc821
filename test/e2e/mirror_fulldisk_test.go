package e2e

import (
	"sync/atomic"
	"testing"

	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/server"
	"tidemark/internal/storage/vfs"
	"tidemark/test/fixture/harness"
)

// fillable is a file system that reports no free space while full is set.
type fillable struct {
	vfs.FS
	full atomic.Bool
}

func (f *fillable) FreeBytes(dir string) (int64, error) {
	if f.full.Load() {
		return 0, nil
	}
	return f.FS.FreeBytes(dir)
}

func TestFailoverOnAFullDiskIsNotReportedWritable(t *testing.T) {
	t.Parallel()
	disk := &fillable{FS: vfs.OS()}
	source, standby := harness.StartBroker(t), startStandby(t, harness.WithOptions(server.Options{FS: disk}))
	source.CreateTopic(t, "t", 1, nil)
	source.Produce(t, "t", 0, "a")
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{source.Addr}})
	awaitEnd(t, standby, "t", 0, 1)
	run := commandAt(t, serveAPI(t, standby).Addr())

	disk.full.Store(true)
	run("mirror check m", 3, "Mirror m is NOT READY", "FAIL disk")
	run("mirror failover m --yes", 1, "0 of 1 partition", "t-0: DISK_FULL")
	disk.full.Store(false)
	harness.Eventually(t, "the partition is writable", func() bool { return statusOf(t, standby, "t", 0).IsWritable() })
	run("mirror failover m --yes", 0, "Made 1 partition writable in")
	standby.Produce(t, "t", 0, "b")
}
