//go:build limits

package limits

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"tidemark/internal/testkit/await"
	"tidemark/internal/testkit/tier"
	"tidemark/test/fixture/must"
)

func TestFullDisk(t *testing.T) {
	if out, err := exec.Command("unshare", "-Urm", "mount", "-t", "tmpfs", "none", t.TempDir()).CombinedOutput(); err != nil {
		tier.NotPermitted(t, "cannot mount a private tmpfs: %v: %s", err, out)
	}
	source, standby := startNode(t, "true"), startNode(t, `mount -t tmpfs -o size=120m none "$DIR"`, "unshare", "-Urm")
	awaitOutput := func(want string, args ...string) {
		t.Helper()
		await.NoError(t, time.Minute, want, func() error {
			must.NoError(t, standby.ctx.Err())
			if _, out, stderr := standby.Command(args...); !strings.Contains(out+stderr, want) {
				return errors.New(out + stderr)
			}
			return nil
		})
	}
	source.Run("topic", "create", "t")
	c := source.client()
	source.produce(c, 1, 0, 10)
	standby.Run("mirror", "create", "m", "--source", source.Addr)
	awaitOutput(`"end": 1`, "topic", "describe", "t", "-o", "json")

	// Another program takes a part of the disk, and the mirror fills the rest.
	filler := fmt.Sprintf("/proc/%d/root%s/filler", standby.PID(), filepath.Dir(standby.Dir))
	must.NoError(t, os.WriteFile(filler, make([]byte, 50<<20), 0o600))
	const records = 60
	for offset := 1; offset < records; offset++ {
		source.produce(c, 1, offset, 512<<10)
	}
	awaitOutput(`"reason": "DISK_FULL`, "mirror", "status", "m", "-o", "json")
	source.Run("topic", "create", "new", "-p", "20")
	awaitOutput("new", "topic", "list")
	for range 10 {
		if out := standby.Run("mirror", "status", "m", "-o", "json"); !strings.Contains(out, `"reason": "DISK_FULL`) {
			t.Fatalf("the reason is missing between retries:\n%s", out)
		}
	}
	must.NoError(t, os.Remove(filler))
	standby.consume(records)

	// Now the other program takes every free byte at once.
	f, err := os.Create(filler)
	must.NoError(t, err)
	var disk syscall.Statfs_t
	await.NoError(t, time.Minute, "the disk is filled", func() error {
		must.NoError(t, syscall.Statfs(filler, &disk))
		return syscall.Fallocate(int(f.Fd()), 0, 0, int64(disk.Bavail)*disk.Bsize)
	})
	must.NoError(t, f.Close())
	awaitOutput("is full", "mirror", "check", "m")
	if out, err := standby.Try("mirror", "failover", "m", "--yes"); err == nil || !strings.Contains(err.Error(), "DISK_FULL") {
		t.Errorf("failover on a full disk: %v: %s", err, out)
	}
	must.NoError(t, os.Remove(filler))
	standby.produce(standby.client(), 1, records, 10)
	standby.consume(records + 1)
}
