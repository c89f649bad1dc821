//go:build limits

package limits

import (
	"flag"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"tidemark/internal/testkit/await"
	"tidemark/test/fixture/must"
)

var (
	segments    = flag.Int("segments", 2000, "segments to write")
	descriptors = flag.Int("descriptors", 256, "the node's limit of file descriptors")
)

func TestFewDescriptors(t *testing.T) {
	const partitions = 400
	n := startNode(t, fmt.Sprint("umask 022; ulimit -n ", *descriptors))
	n.Run("topic", "create", "t", "-p", fmt.Sprint(partitions), "-c", "segment.bytes=100")
	c := n.client()
	n.produce(c, partitions, 0, 20)
	must.NoError(t, c.Ping(n.ctx)) // opens the connection for metadata, which the node would reject later

	var idle []net.Conn
	for range *descriptors {
		for _, addr := range []string{n.Addr, n.HTTP} {
			conn, err := net.Dial("tcp", addr)
			must.NoError(t, err)
			idle = append(idle, conn)
		}
	}
	await.True(t, "rejections are logged", func() bool { return strings.Contains(n.LogEnd(1<<20), "connection rejected") })
	rounds := *segments / partitions
	for offset := 1; offset < rounds; offset++ {
		n.produce(c, partitions, offset, 20)
	}
	for _, conn := range idle {
		conn.Close()
	}
	files, _ := filepath.Glob(n.Dir + "/t-*/*.log")
	if len(files) != rounds*partitions {
		t.Fatalf("%d segments", len(files))
	}
	for _, name := range []string{n.Dir, filepath.Dir(files[0]), files[0]} {
		if info, err := os.Stat(name); err != nil || info.Mode().Perm()&0o077 != 0 {
			t.Errorf("%s is not private: %v", name, err)
		}
	}
	await.NoError(t, timeout, "connections are accepted again", func() error { return n.client().Ping(n.ctx) })
	n.consume(len(files))
	n.restart(syscall.SIGKILL)
	n.consume(len(files))
	n.Run("topic", "delete", "t", "--yes")
	n.Run("topic", "create", "t")
	n.produce(n.client(), 1, 0, 100_000) // large enough for sendfile
	n.consume(1)
	if strings.Contains(n.LogEnd(1<<24), "level=ERROR") {
		t.Error("the node logged an error")
	}
}
