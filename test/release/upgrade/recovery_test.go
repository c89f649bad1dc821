//go:build upgrade

package upgrade

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/status"
	"tidemark/internal/testkit/await"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/relay"
)

// The feature levels that the tests need of a release.
const (
	withArchive = 7 // and share groups, transactional ids and halt codes
	withUndo    = 7
	withLedger  = 10
)

var ownLevels = meta.SupportedFeatures()[meta.FeatureMetadata]

// level returns the cluster's finalized feature level.
func (n *node) level() int16 {
	st, err := n.API().Cluster(harness.Context(n.t))
	must.NoError(n.t, err)
	return st.Levels[meta.FeatureMetadata]
}

// needsMigration reports whether the cluster is too old for a rolling upgrade and a rollback.
func (n *node) needsMigration() bool { return n.level() < ownLevels.Min }

// startAtLevel starts the release, and skips the test if that lacks a feature level.
func startAtLevel(t *testing.T, level int16, settings ...string) *node {
	t.Parallel()
	n := startNode(t, os.Getenv("TIDEMARK_OLD_BIN"))
	if n.level() < level {
		t.Skipf("this release is below feature level %d", level)
	}
	if len(settings) > 0 { // which older releases may reject
		n.Kill()
		n = startNode(t, n.Bin, settings...)
	}
	return n
}

// crashAndUpgrade kills the release, and finalizes the current version.
func (n *node) crashAndUpgrade() {
	n.Kill()
	n.start(os.Getenv("TIDEMARK_BIN"))
	n.run("cluster upgrade")
}

// abortMigrated requires that the migration has halted an operation, and returns the error of its abort.
// resume is the command that began it.
func (n *node) abortMigrated(operation, resume string) error {
	n.t.Helper()
	n.awaitOutput(operation+" --status -o json", meta.HaltMigrated)
	n.awaitOutput("mirror status dr -o json", "--abort")
	if _, err := n.try(resume); err == nil || !strings.Contains(err.Error(), "abort it and plan it again") {
		n.t.Errorf("resuming: %v", err)
	}
	n.awaitOutput(operation+" --status -o json", meta.HaltMigrated)
	_, err := n.try(operation + " --abort --yes")
	n.awaitOutput(operation+" --status -o json", fmt.Sprintf(`"phase": %q`, meta.ReturnAborted))
	return err
}

// follow mirrors a new topic of a source.
func (n *node) follow(source *node, address string) {
	source.run("topic create mirrored")
	source.produce(source.Client(), "mirrored", mirroredRecords)
	n.run("mirror create dr --source", address)
	n.run("mirror wait dr --timeout 1m")
}

func (n *node) awaitOutput(command, want string) {
	n.t.Helper()
	await.NoError(n.t, harness.Patience, command+" prints "+want, func() error {
		out, err := n.try(command)
		if err == nil && !strings.Contains(out, want) {
			return fmt.Errorf("it prints %s", out)
		}
		return err
	})
}

func expectValues(t *testing.T, got, want []string) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// TestReleasedDataOfAnArchive rebuilds a cluster from an archive that both versions have written.
func TestReleasedDataOfAnArchive(t *testing.T) {
	url := "file://" + t.TempDir()
	n := startAtLevel(t, withArchive, "archive.url="+url, "archive.interval.ms=200")
	source := startNode(t, n.Bin)
	n.follow(source, source.Addr)
	n.awaitOutput("archive verify "+url, fmt.Sprint(mirroredRecords, " records"))

	n.crashAndUpgrade()
	source.produce(source.Client(), "mirrored", vaultedRecords)
	n.awaitOutput("archive verify "+url, fmt.Sprint(mirroredRecords+vaultedRecords, " records"))
	n.Kill()
	rebuilt := startNode(t, n.Bin, "archive.url="+url)
	rebuilt.run("archive rebuild --yes")
	expectValues(t, rebuilt.values("mirrored"), source.values("mirrored"))
}

// TestReleasedDataOfShareGroups upgrades a primary with a delivery state, and its standby with a mirrored start offset.
func TestReleasedDataOfShareGroups(t *testing.T) {
	const start = 30
	n := startAtLevel(t, withArchive)
	source := startNode(t, n.Bin)
	n.follow(source, source.Addr)
	reset := kmsg.AlterShareGroupOffsetsRequest{GroupID: "workers", Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{
		{Topic: "mirrored", Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: start}}}}}
	cl := source.Client()
	await.NoError(t, harness.Patience, "the start offset is set", func() error {
		resp, err := reset.RequestWith(harness.Context(t), cl)
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(resp.ErrorCode)
	})
	source.acceptShared(start, mirroredRecords)
	source.produce(cl, "mirrored", vaultedRecords)
	n.run("mirror wait dr --timeout 1m")
	n.awaitOutput("mirror groups dr -o json", fmt.Sprint(`"standby": `, mirroredRecords))
	n.awaitStoredProgress()

	source.Kill()
	n.crashAndUpgrade()
	n.run("mirror failover dr --yes")
	n.acceptShared(mirroredRecords, mirroredRecords+vaultedRecords)
	source.start(n.Bin)
	source.acceptShared(mirroredRecords, mirroredRecords+vaultedRecords)
}

// awaitStoredProgress waits until the history shows that the mirror has caught up with the offsets that it has read. If both
// clusters crash before that, a failover must set the groups back. It takes a fetch, a survey and a record of the history.
func (n *node) awaitStoredProgress() {
	history := func() (h status.History) {
		must.NoError(n.t, json.Unmarshal([]byte(n.run("mirror history dr -o json")), &h))
		return h
	}
	caughtUp := history().To
	await.NoErrorEvery(n.t, 200*time.Millisecond, harness.Patience, "the history has the progress", func() error {
		if h := history(); h.To < caughtUp+4*h.PrecisionMs {
			return fmt.Errorf("it ends at %d", h.To)
		}
		return nil
	})
}

// acceptShared requires that the share group gets exactly the offsets from next up to end.
func (n *node) acceptShared(next, end int64) {
	ctx, cl := harness.Context(n.t), n.Client(kgo.ShareGroup("workers"), kgo.ConsumeTopics("mirrored"))
	defer cl.Close()
	for next < end {
		fetches := cl.PollFetches(ctx)
		must.NoError(n.t, ctx.Err())
		for _, r := range fetches.Records() {
			if r.Offset != next {
				n.t.Fatalf("got offset %d, want %d", r.Offset, next)
			}
			r.Ack(kgo.AckAccept)
			next++
		}
	}
	must.NoError(n.t, cl.FlushAcks(ctx))
}

// TestReleasedDataOfTransactionalIDs upgrades the list of ids while the source is away, after a rollback if there is one.
func TestReleasedDataOfTransactionalIDs(t *testing.T) {
	n := startAtLevel(t, withArchive)
	released, current := n.Bin, os.Getenv("TIDEMARK_BIN")
	source := startNode(t, released)
	n.follow(source, source.Addr)
	ids := []string{"billing-0-1", "billing-0-2"}
	versions := []string{current, released}
	if n.needsMigration() {
		versions[0] = released
	}
	for i, next := range versions {
		cl := source.Client(kgo.TransactionalID(ids[i]))
		must.NoError(t, cl.BeginTransaction())
		source.produce(cl, "mirrored", 1)
		n.awaitOutput("mirror transactions dr", ids[i])
		must.NoError(t, n.Stop())
		if i == len(ids)-1 {
			source.Kill()
		}
		n.start(next)
	}
	n.awaitOutput("mirror transactions dr", ids[1])
	n.crashAndUpgrade()
	must.NoError(t, n.Stop())
	n.start(current)
	for _, id := range ids {
		n.awaitOutput("mirror transactions dr", id)
	}
}

// TestReleasedDataOfAReturn finishes a return that another writer has halted under the release.
func TestReleasedDataOfAReturn(t *testing.T) {
	n, via := startAtLevel(t, withArchive), relay.Start(t)
	via.RenameClients() // so that the source passes for Kafka
	source := startNode(t, n.Bin, "advertised.listeners=PLAINTEXT://"+via.Addr())
	via.Point(source.Addr)
	n.follow(source, via.Addr())
	n.run("mirror failover dr --yes")
	n.produce(n.Client(), "mirrored", vaultedRecords)
	want := n.values("mirrored")
	writeBeforeNextProduce(via, source)
	if _, err := n.try("mirror return dr --yes"); err == nil {
		t.Fatal("the return has not halted")
	}

	n.crashAndUpgrade()
	n.awaitOutput("mirror return dr --status -o json", meta.HaltInterference)
	n.run("mirror return dr --abort --yes")
	n.run("mirror return dr --rebuild mirrored --no-deliver --yes")
	expectValues(t, source.values("mirrored"), want)
	entries, err := n.vault()
	must.NoError(t, err)
	if !strings.Contains(fmt.Sprint(entries), "stray") {
		t.Error("the other writer's record is not in the vault")
	}
}
