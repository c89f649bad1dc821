//go:build limits

// Package limits runs the binary with little memory, few descriptors and a small disk: make limits.
package limits

import (
	"context"
	"fmt"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/test/fixture/kclient"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/process"
)

const timeout = 5 * time.Minute

// node adds this package's workload to a process.Node. ctx ends if the node exits by itself.
type node struct {
	*process.Node
	t   *testing.T
	ctx context.Context
}

// startNode runs a node in a directory of its own, after the shell commands in setup. launcher runs that shell.
func startNode(t *testing.T, setup string, launcher ...string) *node {
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	n := &node{process.NewNode(t, "env"), t, ctx}
	n.CLI, n.OwnEnd = process.Binary(t, "limits"), func(error) { cancel() }
	dir := t.TempDir()
	n.Dir, n.Env = dir+"/data", []string{"DIR=" + dir, "GOGC=100"}
	n.SetCommand("serve").Set("offsets.topic.num.partitions=2", "mirror.metadata.refresh.ms=500")
	n.Args = slices.Concat(launcher, []string{"sh", "-ec", setup + `; exec "$@"`, "sh", n.CLI}, n.Args)
	t.Cleanup(func() {
		if !n.Running() {
			t.Error("the node is not running")
		}
		n.Kill()
		cancel()
	})
	n.restart(syscall.SIGKILL)
	return n
}

func (n *node) restart(sig syscall.Signal) {
	n.End(sig)
	n.MustStart()
	must.NoError(n.t, n.AwaitLog("HTTP API is up"))
}

func (n *node) client(opts ...kgo.Opt) *kgo.Client {
	return kclient.New(n.t, n.Addr, append(opts, kclient.Partitioned(), kgo.DisableIdempotentWrite(),
		kgo.ProducerLinger(0), kgo.ProducerBatchCompression(kgo.NoCompression()))...)
}

// produce writes one record to each partition of topic t.
func (n *node) produce(c *kgo.Client, partitions, offset, size int) {
	n.t.Helper()
	records := make([]*kgo.Record, partitions)
	for p := range records {
		records[p] = &kgo.Record{Topic: "t", Partition: int32(p), Key: fmt.Append(nil, p, offset), Value: make([]byte, size)}
	}
	must.NoError(n.t, c.ProduceSync(n.ctx, records...).FirstErr())
}

// consume checks that each record is where produce put it.
func (n *node) consume(count int) {
	n.t.Helper()
	c := n.client(kgo.ConsumeTopics("t"))
	defer c.Close()
	for count > 0 { // one fetch at a time, because all records together are large
		for _, r := range kclient.Poll(n.ctx, n.t, c, 1) {
			count--
			if string(r.Key) != fmt.Sprint(r.Partition, r.Offset) {
				n.t.Fatalf("record %q in partition %d at %d", r.Key, r.Partition, r.Offset)
			}
		}
	}
}
