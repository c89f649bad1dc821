package migration_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/metastore"
	"tidemark/internal/metastore/mem"
	"tidemark/internal/metastore/migration"
)

var (
	keys = meta.KeysOf("c1")
	own  = meta.SupportedFeatures()[meta.FeatureMetadata]
)

// cluster is the metadata of three stopped nodes.
type cluster struct {
	*mem.Store
	t *testing.T
}

// newCluster stores no levels if they are nil.
func newCluster(t *testing.T, levels map[string]int16) cluster {
	c := cluster{mem.New(), t}
	t.Cleanup(func() { _ = c.Close() })
	c.write(meta.Put(keys.Cluster(), meta.ClusterRecord{ID: "c1", CreatedAt: 1}.Encode()))
	for id := types.BrokerID(1); id <= 3; id++ {
		c.write(meta.Put(keys.Node(id), meta.NodeRecord{ID: id, Directories: []string{fmt.Sprint("d", id)}}.Encode()))
	}
	if levels != nil {
		c.write(meta.Put(keys.Features(), meta.FeaturesRecord{Levels: levels}.Encode()))
	}
	return c
}

func oldCluster(t *testing.T) cluster {
	return newCluster(t, map[string]int16{meta.FeatureMetadata: own.Min - 1})
}

func (c cluster) write(ops ...meta.Op) {
	c.t.Helper()
	if _, err := c.Txn(c.t.Context(), metastore.Txn{Then: ops}); err != nil {
		c.t.Fatal(err)
	}
}

func (c cluster) register(id types.BrokerID, directory string) meta.LeaseID {
	c.t.Helper()
	lease, err := c.Grant(c.t.Context(), time.Minute)
	if err != nil {
		c.t.Fatal(err)
	}
	record := meta.BrokerRecord{ID: id, DirectoryID: directory, Incarnation: "i", Software: "tidemark 0.8.0"}
	c.write(meta.PutLeased(keys.Broker(id), record.Encode(), lease))
	return lease
}

func (c cluster) image() *meta.Image {
	c.t.Helper()
	kvs, revision, err := c.Range(c.t.Context(), keys.Root())
	if err != nil {
		c.t.Fatal(err)
	}
	image, _ := meta.Load("c1", kvs, revision)
	return image
}

func (c cluster) start(id types.BrokerID, store metastore.Store) error {
	return migration.Run(c.t.Context(), migration.Node{
		Store: store, ClusterID: "c1", ID: id, DirectoryID: fmt.Sprint("d", id), Supported: meta.SupportedFeatures(),
		SessionTimeout: 9 * time.Second, Logger: slog.New(slog.DiscardHandler),
	})
}

// migrate requires that node 1 brings the cluster to its own level.
func (c cluster) migrate() {
	c.t.Helper()
	if err := c.start(1, c); err != nil {
		c.t.Fatal(err)
	}
	if got := c.image().FeatureLevel(meta.FeatureMetadata); got != own.Max {
		c.t.Fatalf("the level is %d", got)
	}
}

// expectRejected requires that node 1 fails because of another process, and writes nothing.
func (c cluster) expectRejected(store metastore.Store, words string) {
	c.t.Helper()
	err := c.start(1, store)
	if !errors.Is(err, migration.ErrOlderNode) || !strings.Contains(err.Error(), words) {
		c.t.Errorf("got %v, want %q", err, words)
	}
	if got := c.image().FeatureLevel(meta.FeatureMetadata); got != own.Min-1 {
		c.t.Errorf("the level is %d", got)
	}
}

func TestOnlyUnsupportedLevelsRise(t *testing.T) {
	type levels = map[string]int16
	for _, c := range []struct{ before, after levels }{
		{nil, levels{meta.FeatureMetadata: own.Max}},
		{levels{meta.FeatureMetadata: own.Min - 1, meta.FeatureTransactions: 1},
			levels{meta.FeatureMetadata: own.Max, meta.FeatureTransactions: 1}},
		{levels{meta.FeatureMetadata: own.Min}, levels{meta.FeatureMetadata: own.Min}},
		{levels{meta.FeatureMetadata: own.Max + 1}, levels{meta.FeatureMetadata: own.Max + 1}},
	} {
		stored := newCluster(t, c.before)
		err := stored.start(1, stored)
		if got, _ := stored.image().FinalizedFeatures(); err != nil || !maps.Equal(got, c.after) {
			t.Errorf("%v became %v, want %v: %v", c.before, got, c.after, err)
		}
	}
}

func TestUnreadableLevelsAreKept(t *testing.T) {
	c := newCluster(t, nil)
	c.write(meta.Put(keys.Features(), []byte("{")))
	before := c.image().Revision()
	if err := c.start(1, c); err == nil || c.image().Revision() != before {
		t.Errorf("got %v at revision %d, from %d", err, c.image().Revision(), before)
	}
}

func TestARunningNodePreventsIt(t *testing.T) {
	for id, directory := range map[types.BrokerID]string{2: "d2", 1: "another"} {
		synctest.Test(t, func(t *testing.T) {
			c := oldCluster(t)
			c.register(id, directory)
			before := c.image().Revision()
			c.expectRejected(c, fmt.Sprintf("node %d (tidemark 0.8.0)", id))
			if got := c.image().Revision(); got != before {
				t.Errorf("the revision went from %d to %d", before, got)
			}
		})
	}
}

func TestItWaitsForTheLeasesOfCrashedNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := oldCluster(t)
		c.register(1, "d1") // this one cannot be running
		lease := c.register(2, "d2")
		time.AfterFunc(15*time.Second, func() { c.ExpireLease(lease) })
		c.migrate()
	})
}

// beforeTxn runs a function between a node's read and its write.
type beforeTxn struct {
	metastore.Store
	do func()
}

func (s beforeTxn) Txn(ctx context.Context, txn metastore.Txn) (metastore.TxnResult, error) {
	s.do()
	return s.Store.Txn(ctx, txn)
}

func TestAnOlderNodeRegistersMeanwhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := oldCluster(t)
		c.expectRejected(beforeTxn{c, func() { c.register(3, "d3") }}, "node 3")
	})
}

func TestNodesThatStartAtOnceWriteOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := oldCluster(t)
		before := c.image().Revision()
		var haveRead, nodes sync.WaitGroup
		haveRead.Add(3)
		for id := types.BrokerID(1); id <= 3; id++ {
			nodes.Go(func() {
				if err := c.start(id, beforeTxn{c, func() { haveRead.Done(); haveRead.Wait() }}); err != nil {
					t.Error(err)
				}
			})
		}
		nodes.Wait()
		if image := c.image(); image.Revision() != before+1 || image.FeatureLevel(meta.FeatureMetadata) != own.Max {
			t.Errorf("level %d at revision %d, from %d", image.FeatureLevel(meta.FeatureMetadata), image.Revision(), before)
		}
	})
}

// putMirror stores a mirror, in parts if it is large.
func (c cluster) putMirror(rec meta.MirrorRecord) (parts int) {
	rec.Name, rec.Bootstrap, rec.Want = "m", []string{"h:1"}, meta.WantStopped
	value, pieces := rec.EncodeInParts()
	for digest, part := range pieces {
		c.write(meta.Put(keys.MirrorParts("m")+digest, part.Encode()))
	}
	c.write(meta.Put(keys.Mirror("m"), value))
	return len(pieces)
}

func (c cluster) operation() *meta.Return {
	c.t.Helper()
	m, ok := c.image().Mirror("m")
	if !ok {
		c.t.Fatal("the mirror cannot be read")
	}
	if m.Record.Return != nil {
		return m.Record.Return
	}
	return m.Record.SourceRestore
}

// TestAnInterruptedWrite requires that the level and the halt are written together, and once.
func TestAnInterruptedWrite(t *testing.T) {
	for _, fault := range []mem.Fault{mem.UnknownApplied, mem.UnknownNotApplied, mem.UnknownLate, mem.Unavailable} {
		synctest.Test(t, func(t *testing.T) {
			c := oldCluster(t)
			c.putMirror(meta.MirrorRecord{Return: &meta.Return{Phase: meta.ReturnCopying}})
			before := c.image().Revision()
			c.FailTxns(fault)
			c.migrate()
			c.ReleaseLate()
			c.migrate()
			if got := c.image().Revision(); got != before+1 || c.operation().HaltCode != meta.HaltMigrated {
				t.Errorf("fault %d: revision %d, from %d, and %+v", fault, got, before, c.operation())
			}
		})
	}
}

func TestUnfinishedOperations(t *testing.T) {
	restore := &meta.ToSource{}
	for name, c := range map[string]struct {
		stored meta.Return
		code   string
	}{
		"return that copies":      {meta.Return{Phase: meta.ReturnCopying}, meta.HaltMigrated},
		"return that hands over":  {meta.Return{Phase: meta.ReturnVerifying, HandoverAt: 1}, meta.HaltMigrated},
		"return that drains":      {meta.Return{Phase: meta.ReturnDraining}, meta.HaltMigrated},
		"halted return":           {meta.Return{Phase: meta.ReturnSaving, Halted: "a cause"}, meta.HaltMigrated},
		"return past its cutover": {meta.Return{Phase: meta.ReturnRestoring}, ""},
		"return that ends":        {meta.Return{Phase: meta.ReturnMirroring}, ""},
		"finished return":         {meta.Return{Phase: meta.ReturnDone}, ""},
		"abort":                   {meta.Return{Phase: meta.ReturnAborting}, ""},
		"restore that stages":     {meta.Return{Phase: meta.RestoreStaging, ToSource: restore}, meta.HaltMigrated},
		"restore that opens":      {meta.Return{Phase: meta.ReturnRestoring, ToSource: restore}, meta.HaltMigrated},
		"restore that ends":       {meta.Return{Phase: meta.ReturnMirroring, ToSource: restore}, ""},
		"failed check":            {meta.Return{Phase: meta.ReturnMirroring, ToSource: restore, Halted: "a cause"}, meta.HaltOutcome},
		"undo":                    {meta.Return{Phase: meta.ReturnCopying, ToSource: restore, Undo: meta.UndoRunning}, ""},
	} {
		stored := oldCluster(t)
		if c.stored.ToSource == nil {
			stored.putMirror(meta.MirrorRecord{Return: &c.stored})
		} else {
			stored.putMirror(meta.MirrorRecord{SourceRestore: &c.stored})
		}
		stored.migrate()
		got := stored.operation()
		if got.HaltCode != c.code || (got.Halted == "") != (c.code == "") || !strings.Contains(got.Halted, c.stored.Halted) ||
			got.Phase != c.stored.Phase || got.HandoverAt != 0 {
			t.Errorf("%s: got %+v, want the code %q", name, got, c.code)
		}
	}
}

func TestALargeReturnKeepsItsParts(t *testing.T) {
	c, note := oldCluster(t), strings.Repeat("x", 1<<20)
	if c.putMirror(meta.MirrorRecord{Return: &meta.Return{Phase: meta.ReturnCopying, Notes: []string{note}}}) == 0 {
		t.Fatal("the record has no parts")
	}
	c.migrate()
	if got := c.operation(); got.HaltCode != meta.HaltMigrated || len(got.Notes) != 1 || got.Notes[0] != note {
		t.Errorf("code %q and %d notes", got.HaltCode, len(got.Notes))
	}
}
