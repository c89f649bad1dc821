package e2e

import (
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/broker/partition"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/vault"
	"tidemark/internal/storage/vfs"
	"tidemark/internal/testkit/await"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
)

var (
	eagerCleaner = harness.WithSetting("log.cleaner.backoff.ms", "10")
	// forgetful topics roll at once and keep tombstones and markers for no time.
	forgetful = map[string]string{"cleanup.policy": "compact", "delete.retention.ms": "0", "segment.ms": "1", "min.cleanable.dirty.ratio": "0"}
)

// keyedWriter writes to partition 0 of the topic "state".
type keyedWriter struct {
	t          *testing.T
	plain, txn *kgo.Client
}

func newKeyedWriter(t *testing.T, b *harness.Broker) keyedWriter {
	return keyedWriter{t, b.Client(t), txnClient(t, []string{b.Addr}, "writer", kgo.TransactionTimeout(10*time.Minute))}
}

func (w keyedWriter) put(c *kgo.Client, key string, value []byte) types.Offset {
	w.t.Helper()
	r := &kgo.Record{Topic: "state", Key: []byte(key), Value: value}
	must.NoError(w.t, c.ProduceSync(harness.Context(w.t), r).FirstErr())
	return types.Offset(r.Offset)
}

// begin writes the keys "stays" and "gone", and "aborted" in a transaction that stays open.
func (w keyedWriter) begin() {
	w.put(w.plain, "stays", []byte("v"))
	w.put(w.plain, "gone", []byte("v"))
	must.NoError(w.t, w.txn.BeginTransaction())
	w.put(w.txn, "aborted", []byte("v"))
}

// forget deletes "gone", aborts the transaction and commits another. It returns once the leader
// has removed the tombstone and the abort marker, and gives the log end.
func (w keyedWriter) forget(leader *harness.Broker) types.Offset {
	w.put(w.plain, "gone", nil)
	must.NoError(w.t, w.txn.EndTransaction(harness.Context(w.t), kgo.TryAbort), w.txn.BeginTransaction())
	later := w.put(w.txn, "later", []byte("v"))
	must.NoError(w.t, w.txn.EndTransaction(harness.Context(w.t), kgo.TryCommit))
	return w.fillUntil(leader, func(h batch.Header) bool { return h.BaseOffset > 0 && h.BaseOffset < later })
}

// fillUntil writes the key "fill" until no batch of a node's log is unwanted, and returns the log end.
func (w keyedWriter) fillUntil(b *harness.Broker, unwanted func(batch.Header) bool) (end types.Offset) {
	harness.Eventually(w.t, "compaction", func() bool {
		end = w.put(w.plain, "fill", []byte("v")) + 1
		headers, err := stateBatches(b, 0, nil)
		return err == nil && !slices.ContainsFunc(headers, unwanted)
	})
	return end
}

// stateBatches lists the batches of a node's log from an offset, and passes them to visit.
func stateBatches(b *harness.Broker, from types.Offset, visit func([]byte)) (headers []batch.Header, err error) {
	part, held := b.PartitionByName("state", 0)
	if !held || part.Log() == nil {
		return nil, errors.New("the log is not open")
	}
	for l := part.Log(); ; {
		chunk, err := l.Read(from, log.ReadLimit{To: l.View().LogEnd, MaxBytes: 1 << 20, MinOne: true})
		if err != nil {
			return nil, err
		}
		raw, err := chunk.ReadInto(nil)
		if chunk.Release(); err != nil || len(raw) == 0 {
			return headers, err
		}
		for it := batch.Iterate(raw); it.Next(); {
			headers, from = append(headers, it.Header), it.Header.NextOffset()
		}
		if visit != nil {
			visit(raw)
		}
	}
}

// requireKeys reads "state" with read_committed up to an offset.
func requireKeys(t *testing.T, addr string, end types.Offset, want ...string) {
	t.Helper()
	c := harness.Connect(t, kgo.SeedBrokers(addr), kgo.ConsumeTopics("state"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	live := map[string]bool{}
	for next := types.Offset(0); next < end; {
		fetches := c.PollFetches(harness.Context(t))
		if err := fetches.Err0(); err != nil {
			t.Fatalf("at offset %d of %d: %v", next, end, err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if next = types.Offset(r.Offset + 1); r.Value != nil {
				live[string(r.Key)] = true
			} else {
				delete(live, string(r.Key))
			}
		})
	}
	if got := slices.Sorted(maps.Keys(live)); !slices.Equal(got, want) {
		t.Errorf("%s has the keys %q, want %q", addr, got, want)
	}
}

func TestAStandbyThatMissedTombstonesAndMarkersRepairsEveryReplica(t *testing.T) {
	t.Parallel()
	source := harness.StartBroker(t, eagerCleaner)
	source.CreateTopic(t, "state", 1, forgetful)
	standby := harness.StartCluster(t, 3, append(slices.Clone(quick), harness.WithSetting("mirror.replication.factor", "3"))...)
	w, run := newKeyedWriter(t, source), commandAt(t, serveAPI(t, standby.Nodes[1]).Addr())
	w.begin()
	mirrorOf(t, standby.Nodes[1], mirrorconfig.Spec{Bootstrap: []string{source.Addr}})
	run("mirror wait m", 0)
	run("mirror pause m", 0)
	end := w.forget(source)
	run("mirror resume m", 0)
	for _, node := range standby.Nodes {
		node.AwaitEnd(t, "state", end)
	}
	run("mirror wait m", 0)
	requireKeys(t, standby.Nodes[1].Addr, end, "fill", "later", "stays")
	for id, node := range standby.Nodes {
		await.NoError(t, harness.Patience, "the replica is repaired", func() error {
			headers, err := stateBatches(node, 1, nil)
			if err == nil && headers[0].BaseOffset <= 2 {
				err = fmt.Errorf("node %d still has offset %d", id, headers[0].BaseOffset)
			}
			return err
		})
	}
	saved := map[log.Cause]int64{}
	for _, node := range standby.Nodes {
		entries, err := node.Vault().List()
		must.NoError(t, err)
		for _, e := range entries {
			saved[e.Cause] += e.DataRecords()
		}
	}
	if len(saved) != 1 || saved[vault.CauseRepair] == 0 { // a replay would bring the deleted key back
		t.Errorf("the vaults have %v, want only records that do not wait", saved)
	}
	run("mirror verify m", 0) // only now: it also compares followers, which are repaired after their leader
}

func TestAnUncheckedCopyIsNotCalledComplete(t *testing.T) {
	t.Parallel()
	source, standby := harness.StartBroker(t, eagerCleaner), startStandby(t)
	source.CreateTopic(t, "state", 1, forgetful)
	w, run := newKeyedWriter(t, source), commandAt(t, serveAPI(t, standby).Addr())
	w.begin()
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{source.Addr}})
	run("mirror wait m", 0)
	run("mirror pause m", 0)
	w.forget(source)
	// An unchecked source serves ordinary fetches, and rejects those of the comparison.
	part, _ := source.PartitionByName("state", 0)
	must.NoError(w.t, part.Do(harness.Context(t), func(o *partition.Owned) error { return o.Log().MarkUnchecked() }))
	run("mirror resume m", 0)
	harness.Eventually(t, "the gap is copied", func() bool {
		st, err := standby.Mirrors().Status(harness.Context(t), "m")
		return err == nil && st.Loss.Unchecked == 1
	})
	run("mirror check m", 3, "state-0: may hold deleted keys or aborted records")
	source.Stop(t)
	run("mirror failover m --dry-run", 0, "may hold deleted keys or aborted records")
	run("mirror failover m --yes", 3, "may hold deleted keys or aborted records")
	standby = standby.Restart(t)
	standby.AwaitServed(t, "state")
	commandAt(t, serveAPI(t, standby).Addr())("mirror check m", 3, "state-0: may hold deleted keys or aborted records")
}

func TestAnUncompactedCopyIsRepairedOnlyOnRequest(t *testing.T) {
	t.Parallel()
	source, standby := harness.StartBroker(t, eagerCleaner), startStandby(t, harness.WithSetting("mirror.config.exclude", "cleanup.policy"))
	source.CreateTopic(t, "state", 1, forgetful)
	w, run := newKeyedWriter(t, source), commandAt(t, serveAPI(t, standby).Addr())
	w.begin()
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{source.Addr}})
	run("mirror wait m", 0)
	run("mirror pause m", 0)
	end := w.forget(source)
	run("mirror resume m", 0)
	harness.Eventually(t, "the comparison", func() bool {
		st, err := standby.Mirrors().Status(harness.Context(t), "m")
		return err == nil && strings.Contains(st.Partitions[0].Reason, "mirror refetch m --compacted --topic state")
	})
	run("mirror check m", 3, "may hold deleted keys")
	requireKeys(t, standby.Addr, end, "aborted", "fill", "gone", "later", "stays")
	run("mirror refetch m --compacted --topic state", 0)
	run("mirror wait m", 0)
	requireKeys(t, standby.Addr, end, "fill", "later", "stays")
}

func TestVerifyFindsWhatAnEarlierReleaseMissed(t *testing.T) {
	t.Parallel()
	source, standby := harness.StartBroker(t, eagerCleaner), startStandby(t)
	source.CreateTopic(t, "state", 1, forgetful)
	w := newKeyedWriter(t, source)
	w.begin()
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{source.Addr}})
	awaitEnd(t, standby, "state", 0, 3)
	standby.Stop(t)
	end := w.forget(source)

	// Copy the gap without marking the log, as earlier releases did.
	l, _, err := log.Open(log.Options{FS: vfs.OS(), Dir: filepath.Join(standby.Dir, "state-0"), Config: log.DefaultConfig()})
	must.NoError(w.t, err)
	_, err = stateBatches(source, 3, func(raw []byte) {
		_, err := l.AppendAsFollower(raw, 1<<31-1)
		must.NoError(w.t, err)
	})
	must.NoError(w.t, err, l.Close())
	standby = standby.Restart(t)
	run := commandAt(t, serveAPI(t, standby).Addr())
	run("mirror wait m", 0)
	requireKeys(t, standby.Addr, end, "aborted", "fill", "gone", "later", "stays")

	run("mirror verify m", 3, "mirror refetch m --compacted --topic state")
	run("mirror check m", 3)
	run("mirror refetch m --compacted --topic state", 0, "comparison started")
	harness.Eventually(t, "the repair", func() bool {
		st, err := standby.Mirrors().Status(harness.Context(t), "m")
		return err == nil && st.Loss.Unchecked == 0
	})
	run("mirror verify m", 0)
	run("mirror check m", 0, "Verdict: complete")
	requireKeys(t, standby.Addr, end, "fill", "later", "stays")
}

func TestAReplicaThatMissedTombstonesAndMarkersIsRepairedBeforeItRejoins(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t, 2, eagerCleaner, harness.WithSetting("transaction.state.log.replication.factor", "1"),
		harness.WithSetting("transaction.state.log.min.isr", "1"))
	c.CreateTopic(t, "state", []types.BrokerID{1, 2}, forgetful)
	c.Nodes[2].Stop(t) // so that node 1 coordinates the transactions
	c.AwaitISR(t, "state", 1)
	w := newKeyedWriter(t, c.Nodes[1])
	w.begin()
	c.Restart(t, 2).AwaitEnd(t, "state", 3)
	c.Nodes[2].Stop(t)
	end := w.forget(c.Nodes[1])
	c.Restart(t, 2)
	c.AwaitISR(t, "state", 1, 2)
	c.Nodes[1].Stop(t)
	c.Nodes[2].AwaitServed(t, "state")
	requireKeys(t, c.Nodes[2].Addr, end, "fill", "later", "stays")
}

func TestAnEmptiedMarkerDoesNotBlockAConsistentFailover(t *testing.T) {
	t.Parallel()
	source, standby := harness.StartBroker(t), startStandby(t)
	source.CreateTopic(t, "state", 1, forgetful)
	source.Stop(t)

	// A producer's last marker stays without its record, if the producer has no later batch.
	l, _, err := log.Open(log.Options{FS: vfs.OS(), Dir: filepath.Join(source.Dir, "state-0"), Config: log.DefaultConfig()})
	must.NoError(t, err)
	last := types.Offset(0)
	emptied, err := batch.NewBuilder(batch.BuilderOptions{Control: true, Transactional: true, LastOffset: &last, Producer: &batch.Producer{ID: 7, BaseSequence: -1}}).Build()
	if err == nil {
		_, err = l.AppendAsFollower(emptied, 0)
	}
	must.NoError(t, err, l.Close())
	source = source.Restart(t)
	w, run := newKeyedWriter(t, source), commandAt(t, serveAPI(t, standby).Addr())
	must.NoError(w.t, w.txn.BeginTransaction())
	w.put(w.txn, "k", []byte("v"))
	must.NoError(w.t, w.txn.EndTransaction(harness.Context(t), kgo.TryCommit))
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{source.Addr}})
	awaitEnd(t, standby, "state", 0, 3)
	run("mirror wait m", 0)
	run("mirror verify m", 0)
	source.Stop(t)
	run("mirror failover m --consistent --yes", 0)
	requireKeys(t, standby.Addr, 2, "k")
}
