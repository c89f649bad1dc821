package e2e

import (
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	etcdserver "go.etcd.io/etcd/server/v3/embed"
	"go.etcd.io/etcd/server/v3/storage/backend"
	"go.etcd.io/etcd/server/v3/storage/mvcc"
	"go.etcd.io/etcd/server/v3/storage/schema"
	"go.uber.org/zap"

	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/metastore"
	"tidemark/internal/metastore/backup"
	"tidemark/internal/metastore/etcd"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/relay"
)

// restorableEtcd is an etcd server that keeps its address when it is restored.
type restorableEtcd struct {
	t      *testing.T
	server *etcdserver.Etcd
	front  *relay.Link
}

func (e *restorableEtcd) start(dir string) {
	cfg := etcdserver.NewConfig()
	cfg.Dir, cfg.UnsafeNoFsync, cfg.EnableGRPCGateway = dir, true, false
	cfg.ZapLoggerBuilder = etcdserver.NewZapLoggerBuilder(zap.NewNop())
	anyPort := []url.URL{{Scheme: "http", Host: "127.0.0.1:0"}}
	cfg.ListenPeerUrls, cfg.AdvertisePeerUrls = anyPort, anyPort
	cfg.ListenClientUrls, cfg.AdvertiseClientUrls = anyPort, anyPort
	cfg.InitialCluster = cfg.Name + "=" + anyPort[0].String()
	server, err := etcdserver.StartEtcd(cfg)
	if err != nil {
		e.t.Fatal(err)
	}
	e.server = server
	harness.Receive(e.t, "etcd is ready", server.Server.ReadyNotify())
	e.front.SetTarget(server.Clients[0].Addr().String())
}

// snapshot returns a copy of the server's directory. A bump changes the copy as
// etcdutl's --bump-revision and --mark-compacted do.
func (e *restorableEtcd) snapshot(bump int64) string {
	dir, copied := e.server.Config().Dir, e.t.TempDir()
	revision := e.server.Server.KV().Rev()
	e.server.Close()
	if err := os.CopyFS(copied, os.DirFS(dir)); err != nil {
		e.t.Fatal(err)
	}
	e.start(dir)
	if bump == 0 {
		return copied
	}
	db := backend.NewDefaultBackend(zap.NewNop(), filepath.Join(copied, "member", "snap", "db"))
	tx := db.BatchTx()
	tx.LockOutsideApply()
	tx.UnsafePut(schema.Key, mvcc.RevToBytes(mvcc.Revision{Main: revision + bump}, mvcc.NewRevBytes()), []byte{})
	mvcc.UnsafeSetScheduledCompact(tx, revision+bump)
	tx.Unlock()
	if err := db.Close(); err != nil {
		e.t.Fatal(err)
	}
	return copied
}

// recordChanges waits until the node's own record covers the partitions that it knows.
func recordChanges(t *testing.T, b *harness.Broker) {
	t.Helper()
	me := control.Me{ID: b.NodeID()}
	me.Epoch, _ = b.BrokerEpoch()
	harness.Eventually(t, "the node rewrites its record", func() bool {
		plans, err := control.RewriteNode(b.Image(), me, b.Image().Revision()+1)
		if err == nil {
			_, err = b.Commit(harness.Context(t), plans[0])
		}
		return err == nil
	})
}

func TestANodeStopsWhenItsEtcdIsRestored(t *testing.T) {
	t.Parallel()
	for _, bump := range []int64{0, 1_000_000} {
		t.Run(fmt.Sprint("bump=", bump), func(t *testing.T) {
			t.Parallel()
			store := &restorableEtcd{t: t, front: relay.StartLink(t, "")}
			store.start(t.TempDir())
			t.Cleanup(func() { store.server.Close() })
			settings := []harness.Option{
				harness.WithDir(t.TempDir()), harness.WithSetting("metadata", "etcd://"+store.front.Addr().String()),
			}
			b := harness.StartBroker(t, settings...)
			snapshot := store.snapshot(bump)
			harness.Eventually(t, "the node reaches etcd again", func() bool { return createOn(t, b, "t", b.NodeID()) == nil })
			b.Produce(t, "t", 0, harness.Values("v", 100)...)
			want := len(b.LogBytes(t, "t", 0))
			recordChanges(t, b)

			store.server.Close()
			store.start(snapshot)
			harness.Receive(t, "the node stops", b.Done())
			if err := b.Health(); !errors.Is(err, meta.ErrWentBack) {
				t.Errorf("the node stopped with %v", err)
			}
			b.Stop(t)
			if _, err := harness.TryBroker(t, settings...); err == nil || !strings.Contains(err.Error(), "METADATA_WENT_BACK") {
				t.Errorf("the next start: %v", err)
			}
			if got := len(b.LogBytes(t, "t", 0)); got != want {
				t.Errorf("%d of %d bytes are left", got, want)
			}
		})
	}
}

// The node has stopped before the snapshot, so nothing in its directory contradicts the store.
func TestANodeThatWasDownDoesNotStartOnARestoredEtcd(t *testing.T) {
	t.Parallel()
	store := &restorableEtcd{t: t, front: relay.StartLink(t, "")}
	store.start(t.TempDir())
	t.Cleanup(func() { store.server.Close() })
	address := store.front.Addr().String()
	settings := []harness.Option{harness.WithDir(t.TempDir()), harness.WithSetting("metadata", "etcd://"+address)}
	b := harness.StartBroker(t, settings...)
	b.Stop(t)
	snapshot := store.snapshot(1000) // like a new Raft log, the bump puts the revision above the log's index
	store.server.Close()
	store.start(snapshot)
	if _, err := harness.TryBroker(t, settings...); err == nil || !strings.Contains(err.Error(), "etcd was restored from a snapshot") {
		t.Fatalf("the start: %v", err)
	}
	client, err := etcd.Dial(t.Context(), etcd.DialOptions{Endpoints: []string{address}})
	must.NoError(t, err)
	_, err = backup.Recover(t.Context(), client, b.ClusterID(), "restore", 1)
	must.NoError(t, err, client.Close())
	harness.StartBroker(t, settings...).Stop(t)
}

// A node that misses a deletion frees the space only if the store is known to have had the topic.
func TestATopicThatVanishesInAReload(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t, 2)
	b, other := c.Nodes[2], c.Nodes[1]
	noDelay := map[string]string{"file.delete.delay.ms": "0"}
	old := c.CreateTopic(t, "old", []types.BrokerID{2}, noDelay)
	b.Produce(t, "old", 0, "v")
	recordChanges(t, b)
	record := b.Image().Keys().Node(2)
	_, release := c.Stores[2].Keep(func(txn metastore.Txn) bool { // keeps the next topic newer than the node's record
		return slices.ContainsFunc(txn.Then, func(op meta.Op) bool { return op.Key == record })
	})
	defer release()
	recent := c.CreateTopic(t, "recent", []types.BrokerID{2}, noDelay)
	b.Produce(t, "recent", 0, "v")
	want := b.LogBytes(t, "recent", 0)

	c.Stores[2].Cut(true)
	ctx := harness.Context(t)
	harness.Eventually(t, "the other node knows both topics", func() bool { return other.Image().TopicCount() == 2 })
	if err := errors.Join(other.Topics().Delete(ctx, old), other.Topics().Delete(ctx, recent)); err != nil {
		t.Fatal(err)
	}
	c.Store.Compact(metastore.Revision(1 << 40))
	c.Stores[2].Cut(false)

	var kept []string
	harness.Eventually(t, "one log is removed and the other set aside", func() bool {
		removed, _ := filepath.Glob(filepath.Join(b.Dir, "old-0*"))
		kept, _ = filepath.Glob(filepath.Join(b.Dir, "recent-0.*-stray", "*.log"))
		return len(removed) == 0 && len(kept) == 1
	})
	if got, err := os.ReadFile(kept[0]); err != nil || string(got) != string(want) {
		t.Errorf("%d of %d bytes were set aside: %v", len(got), len(want), err)
	}
}
