//go:build upgrade

// Package upgrade checks that the current binary opens what a release wrote.
// `make upgrade` runs it on the stored data of each release, and on the binaries of the last two or of all.
package upgrade

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/testkit/await"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
)

// node adds this package's workload to a process, whose binary also serves as its CLI.
type node struct {
	*harness.Process
	t *testing.T
}

// newNode returns a stopped node. Its group offsets do not expire, because stored data is opened years later.
func newNode(t *testing.T, settings ...string) *node {
	settings = append(settings, "authorizer=acl", "super.users=User:ANONYMOUS",
		"offsets.topic.num.partitions=2", "transaction.state.log.num.partitions=2", "mirror.group.sync.ms=100",
		"log.flush.offset.checkpoint.interval.ms=500", "offsets.retention.minutes=2147483647")
	return &node{t: t, Process: harness.NewProcess(t, 1, nil, settings...)}
}

func startNode(t *testing.T, bin string, settings ...string) *node {
	n := newNode(t, settings...)
	n.start(bin)
	return n
}

func (n *node) start(bin string) {
	n.t.Helper()
	must.NoError(n.t, n.Start(harness.Program{Path: bin}))
}

// try runs a command against the node and returns its standard output.
func (n *node) try(command string, args ...string) (string, error) {
	return n.Try(append(strings.Fields(command), args...)...)
}

func (n *node) run(command string, args ...string) string {
	n.t.Helper()
	out, err := n.try(command, args...)
	must.NoError(n.t, err)
	return out
}

func TestReleasedDataOpens(t *testing.T) {
	released, current := os.Getenv("TIDEMARK_OLD_BIN"), os.Getenv("TIDEMARK_BIN")
	if released == "" || current == "" {
		t.Fatal("TIDEMARK_OLD_BIN and TIDEMARK_BIN must name binaries: run `make upgrade`")
	}
	for name, upgrade := range map[string]func(n *node, want state){
		"clean stop": func(n *node, _ state) {
			must.NoError(n.t, n.Stop())
			n.start(current)
		},
		"crash": func(n *node, _ state) {
			n.Kill()
			n.start(current)
		},
		"metadata backup": func(n *node, _ state) {
			backup := filepath.Join(n.t.TempDir(), "backup")
			n.run("cluster backup", backup)
			must.NoError(n.t, n.Stop())
			n.restoreMetadata(current, backup)
		},
		"rollback before finalizing": func(n *node, want state) {
			if n.needsMigration() {
				n.t.Skip("a migration cannot be rolled back")
			}
			for _, bin := range []string{current, released, current} {
				must.NoError(n.t, n.Stop())
				n.start(bin)
				n.run("mirror wait dr --timeout 1m")
				n.expect(want)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			source, n := startNode(t, released), startNode(t, released)
			want := populate(source, n)
			upgrade(n, want)
			n.expect(want)
			finalizeAndUse(source, n, want)
		})
	}
}

// restoreMetadata starts a stopped node from a backup in place of its metadata store.
func (n *node) restoreMetadata(bin, backup string) {
	must.NoError(n.t, os.RemoveAll(filepath.Join(n.Dir, "metadata")))
	n.Bin = bin
	n.run("cluster restore --yes --data-dir", n.Dir, backup)
	n.start(bin)
	n.run("mirror resume dr")
}

// finalizeAndUse raises the feature level of an upgraded node, restarts it, and works with its data.
func finalizeAndUse(source, n *node, want state) {
	n.run("cluster upgrade")
	n.run("mirror wait dr --timeout 1m")
	must.NoError(n.t, n.Stop())
	n.start(n.Bin)
	n.expect(want)
	checkStillWorks(source, n, want)
}

func (n *node) expect(want state) {
	n.t.Helper()
	await.NoError(n.t, harness.Patience, n.Bin+" serves what the release wrote", func() error {
		got, err := n.state()
		if diff := cmp.Diff(want, got); err == nil && diff != "" {
			return fmt.Errorf("-before +after:\n%s", diff)
		}
		return err
	})
}

// checkStillWorks uses the upgraded mirror, vault and transactional id.
func checkStillWorks(source, n *node, before state) {
	source.produce(source.Client(), "mirrored", 10)
	await.NoError(n.t, harness.Patience, "mirroring continues", func() error {
		return n.hasRecords("mirrored", mirroredRecords+10)
	})
	n.run("mirror verify dr")
	n.run("mirror failover dr --yes")
	for id := range before.Vault {
		n.run("vault replay --any-order --yes", id)
	}
	must.NoError(n.t, n.hasRecords("mirrored", mirroredRecords+10+vaultedRecords))
	n.transact(kgo.TryCommit)
	await.NoError(n.t, harness.Patience, "a new transaction is readable", func() error {
		return n.hasRecords("own", ownRecords+transactionRecords)
	})
}
