//go:build limits

// Package limits runs the binary with little memory, few descriptors and a small disk: make limits.
package limits

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/testkit/await"
	"tidemark/test/process"
)

const timeout = 5 * time.Minute

type node struct {
	*process.Process
	t                    *testing.T
	ctx                  context.Context
	bin, dir, addr, http string
}

func must(t *testing.T, err error) {
	if t.Helper(); err != nil {
		t.Fatal(err)
	}
}

// startNode runs a node in a directory of its own, after the shell commands in setup. launcher runs that shell.
func startNode(t *testing.T, setup string, launcher ...string) *node {
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	n := &node{t: t, ctx: ctx, bin: process.Binary(t, "limits"), dir: t.TempDir()}
	n.Process = &process.Process{Bin: "env", LogFile: filepath.Join(t.TempDir(), "log"), Env: []string{"DIR=" + n.dir, "GOGC=100"}, OwnEnd: func(error) { cancel() },
		Args: append(launcher, "sh", "-ec", setup+`; exec "$@"`, "sh", n.bin, "serve", "--data-dir", n.dir+"/data", "--listen=127.0.0.1:0", "--http=127.0.0.1:0",
			"--set=offsets.topic.num.partitions=2", "--set=mirror.metadata.refresh.ms=500")}
	t.Cleanup(func() {
		if !n.Running() || t.Failed() {
			t.Errorf("running: %v; end of the log:\n%s", n.Running(), n.LogEnd(3000))
		}
		n.End(syscall.SIGKILL)
		cancel()
	})
	n.restart(syscall.SIGKILL)
	return n
}

var addresses = regexp.MustCompile(`(?s)node is ready.*?PLAINTEXT://([\d.:]+).*HTTP API is up" addr=(\S+)\s`)

func (n *node) restart(sig syscall.Signal) {
	n.End(sig)
	must(n.t, os.WriteFile(n.LogFile, nil, 0o600))
	must(n.t, n.Start())
	await.Within(n.t, timeout, "the node starts", func() bool {
		must(n.t, n.ctx.Err())
		m := addresses.FindStringSubmatch(n.LogEnd(1 << 24))
		if m != nil {
			n.addr, n.http = m[1], m[2]
		}
		return m != nil
	})
}

func (n *node) try(args ...string) (string, error) {
	out, err := exec.CommandContext(n.ctx, n.bin, append(args, "--bootstrap", n.addr, "--api", "http://"+n.http)...).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%v: %w: %s", args, err, out)
	}
	return string(out), err
}

func (n *node) run(args ...string) string {
	n.t.Helper()
	out, err := n.try(args...)
	must(n.t, err)
	return out
}

func (n *node) client(opts ...kgo.Opt) *kgo.Client {
	c, err := kgo.NewClient(append(opts, kgo.SeedBrokers(n.addr), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.DisableIdempotentWrite(),
		kgo.ProducerLinger(0), kgo.ProducerBatchCompression(kgo.NoCompression()))...)
	must(n.t, err)
	n.t.Cleanup(c.Close)
	return c
}

// produce writes one record to each partition of topic t.
func (n *node) produce(c *kgo.Client, partitions, offset, size int) {
	n.t.Helper()
	records := make([]*kgo.Record, partitions)
	for p := range records {
		records[p] = &kgo.Record{Topic: "t", Partition: int32(p), Key: fmt.Append(nil, p, offset), Value: make([]byte, size)}
	}
	must(n.t, c.ProduceSync(n.ctx, records...).FirstErr())
}

// consume checks that each record is where produce put it.
func (n *node) consume(count int) {
	n.t.Helper()
	c := n.client(kgo.ConsumeTopics("t"))
	defer c.Close()
	for count > 0 {
		fetches := c.PollFetches(n.ctx)
		must(n.t, fetches.Err())
		for _, r := range fetches.Records() {
			if count--; string(r.Key) != fmt.Sprint(r.Partition, r.Offset) {
				n.t.Fatalf("record %q in partition %d at %d", r.Key, r.Partition, r.Offset)
			}
		}
	}
}
