//go:build upgrade

package upgrade

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/storage/vfs/reserve"
	"tidemark/internal/testkit/await"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
)

// trio is a standby of three nodes that a release has filled.
type trio struct {
	t                 *testing.T
	nodes             []*node
	source            *node
	released, current string
	own               []string
}

// startTrio skips the test if this version can run next to the release.
func startTrio(t *testing.T) *trio {
	c := &trio{t: t, source: startAtLevel(t, 1), released: os.Getenv("TIDEMARK_OLD_BIN"), current: os.Getenv("TIDEMARK_BIN")}
	if !c.source.needsMigration() {
		t.Skip("this release upgrades by rolling")
	}
	var first *harness.Process
	for id := 1; id <= 3; id++ {
		n := &node{t: t, Process: harness.NewProcess(t, id, first, "default.replication.factor=3", "min.insync.replicas=2",
			"mirror.replication.factor=3", "offsets.topic.replication.factor=3", "offsets.topic.num.partitions=2",
			"transaction.state.log.replication.factor=3", "transaction.state.log.num.partitions=2")}
		n.start(c.released)
		c.nodes = append(c.nodes, n)
		first = c.nodes[0].Process
	}
	harness.Eventually(t, "all three nodes vote", func() bool {
		st, err := first.API().Cluster(harness.Context(t))
		voters := 0
		for _, m := range st.Members {
			if m.Healthy && !m.Learner {
				voters++
			}
		}
		return err == nil && voters == 3
	})
	n := c.nodes[0]
	n.follow(c.source, c.source.Addr)
	n.run("topic create own")
	n.produce(n.Client(), "own", plainRecords)
	n.transact(kgo.TryCommit, kgo.TryAbort)
	n.commit("local", "own", 20)
	c.own = n.values("own")
	return c
}

// launch starts this version on all nodes at once.
func (c *trio) launch() {
	for _, n := range c.nodes {
		must.NoError(c.t, n.Launch(harness.Program{Path: c.current}))
	}
}

func (c *trio) kill() {
	for _, n := range c.nodes {
		n.Kill()
	}
}

// awaitLog waits until one of the nodes has logged a text.
func (c *trio) awaitLog(text string) {
	harness.Eventually(c.t, "a node logs "+text, func() bool {
		return strings.Contains(c.nodes[0].Output()+c.nodes[1].Output()+c.nodes[2].Output(), text)
	})
}

// checkMigrated requires that all replicas have the release's data, and that the cluster works.
func (c *trio) checkMigrated() {
	for _, n := range c.nodes {
		must.NoError(c.t, n.AwaitLog("HTTP API is up"))
	}
	n := c.nodes[0]
	n.awaitOutput("cluster upgrade --dry-run", fmt.Sprint("tidemark.version is at level ", ownLevels.Max))
	c.source.produce(c.source.Client(), "mirrored", vaultedRecords)
	await.NoError(c.t, harness.Patience, "all replicas are in sync, and mirroring continues", func() error {
		return errors.Join(n.hasRecords("mirrored", mirroredRecords+vaultedRecords), n.hasRecords("own", len(c.own)),
			n.Probe("/insyncz"), c.nodes[1].Probe("/insyncz"), c.nodes[2].Probe("/insyncz"))
	})
	expectValues(c.t, n.values("own"), c.own)
	expectValues(c.t, n.values("mirrored"), c.source.values("mirrored"))
	n.awaitOutput("group describe local", " 20 ")
	n.run("mirror failover dr --yes")
	n.transact(kgo.TryCommit)
	must.NoError(c.t, n.hasRecords("own", len(c.own)+transactionRecords))
	c.own = n.values("own")
}

// digests identifies the content of a stopped node's files. Its member of the metadata quorum has to write its own.
func (n *node) digests() map[string][sha256.Size]byte {
	digests := map[string][sha256.Size]byte{}
	must.NoError(n.t, filepath.WalkDir(n.Dir, func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case path == filepath.Join(n.Dir, "metadata"):
			return fs.SkipDir
		case d.IsDir() || d.Name() == reserve.FileName: // every startup releases the reserve
			return nil
		}
		data, err := os.ReadFile(path)
		digests[path] = sha256.Sum256(data)
		return err
	}))
	return digests
}

// TestMigrationOfThreeNodes first attempts a rolling upgrade, which must change nothing, and then stops all nodes.
func TestMigrationOfThreeNodes(t *testing.T) {
	c := startTrio(t)
	last := c.nodes[2]
	must.NoError(t, last.Stop())
	before := last.digests()
	err := last.Start(harness.Program{Path: c.current})
	if err == nil || last.ExitCode() != 1 || !strings.Contains(err.Error(), "stop all nodes") {
		t.Fatalf("next to the release: %v", err)
	}
	if diff := cmp.Diff(before, last.digests()); diff != "" {
		t.Errorf("the rejected node has changed its files:\n%s", diff)
	}
	last.start(c.released)
	expectValues(t, last.values("own"), c.own)

	for _, n := range c.nodes {
		_ = n.Stop() // the last one has no quorum with which to end its registration
	}
	c.launch()
	c.checkMigrated()

	must.NoError(t, last.Stop())
	err = last.Start(harness.Program{Path: c.released})
	if err == nil || !strings.Contains(err.Error(), "too old for the cluster") {
		t.Fatalf("the release after the migration: %v", err)
	}
	last.start(c.current)
	expectValues(t, last.values("own"), c.own)
}

// TestMigrationWithCrashes kills all nodes under the release, while they wait for its leases, and right after the write.
func TestMigrationWithCrashes(t *testing.T) {
	c := startTrio(t)
	c.kill()
	for _, text := range []string{"waiting for the registrations", "migrated the metadata"} {
		c.launch()
		c.awaitLog(text)
		c.kill()
	}
	c.launch()
	c.checkMigrated()
}
