package e2e

import (
	"context"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/metastore"
	"tidemark/internal/metastore/mem"
	"tidemark/internal/mirror/mirrorconfig"
	mirrorstatus "tidemark/internal/mirror/status"
	"tidemark/internal/operator/console"
	"tidemark/internal/server"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
)

// delayedStore makes some writes of partition records below a prefix wait until they are released.
type delayedStore struct {
	metastore.Store
	delays            func(*meta.PartitionRecord) bool
	prefix            atomic.Pointer[string]
	reached, released chan struct{}
	reach, release    func()
}

func newDelayedStore(t *testing.T, delays func(*meta.PartitionRecord) bool) *delayedStore {
	s := &delayedStore{Store: mem.New(), delays: delays, reached: make(chan struct{}), released: make(chan struct{})}
	s.reach, s.release = sync.OnceFunc(func() { close(s.reached) }), sync.OnceFunc(func() { close(s.released) })
	t.Cleanup(func() { _ = s.Close() })
	return s
}

func (s *delayedStore) Txn(ctx context.Context, txn metastore.Txn) (metastore.TxnResult, error) {
	prefix := s.prefix.Load()
	if prefix != nil && slices.ContainsFunc(txn.Then, func(op meta.Op) bool { return strings.HasPrefix(op.Key, *prefix) && s.isDelayed(op) }) {
		s.reach()
		<-s.released
	}
	return s.Store.Txn(ctx, txn)
}

func (s *delayedStore) isDelayed(op meta.Op) bool {
	rec, err := meta.DecodePartition(op.Key, op.Value)
	return err == nil && s.delays(rec)
}

func TestApplicationsWorkBeforeQuietPartitionsArePromoted(t *testing.T) {
	t.Parallel()
	for _, operation := range []string{"failover", "consistent", "switchover"} {
		t.Run(operation, func(t *testing.T) { t.Parallel(); promoteInBatches(t, operation) })
	}
}

func promoteInBatches(t *testing.T, operation string) {
	store, hook := newDelayedStore(t, func(rec *meta.PartitionRecord) bool { return rec.Writable }), newScriptedHook(t)
	source := harness.StartBroker(t, fewOffsets)
	standby := startStandby(t, harness.WithOptions(server.Options{Store: store}), fewOffsets, hook.setting(), harness.WithSetting("mirror.promotion.batch.partitions", "1"))
	defer store.release()

	source.CreateTopic(t, "busy", 1, nil)
	source.CreateTopic(t, "quiet", 3, nil)
	source.Produce(t, "busy", 0, "first")
	source.Produce(t, "quiet", 2, "only")
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{source.Addr}})
	awaitEnd(t, standby, "busy", 0, 1)
	awaitEnd(t, standby, "quiet", 2, 1)
	source.Produce(t, "busy", 0, "second")
	awaitEnd(t, standby, "busy", 0, 2)
	quietOffset := int64(100) // as if the tail of the partition were lost
	if operation == "switchover" {
		quietOffset = 1
	}
	commit(t, source.Admin(t), "readers", "quiet", 0, 0, quietOffset)
	commit(t, source.Admin(t), "readers", "busy", 1)
	adm := standby.Admin(t)
	harness.Eventually(t, "the group is mirrored", func() bool { return committed(t, adm, "readers", "busy", 0) == 1 })
	harness.Eventually(t, "every partition has been fetched", func() bool {
		return !slices.ContainsFunc(status(t, standby).Partitions, func(p mirrorstatus.PartitionStatus) bool { return p.State != meta.MirrorMirroring || p.SrcEnd < 0 })
	})
	quiet, _ := standby.Image().TopicByName("quiet")
	prefix := meta.KeysOf(standby.ClusterID()).Partitions(quiet.ID)
	store.prefix.Store(&prefix)

	client, err := console.NewClient(operate(t, standby).args[1], console.Credentials{})
	must.NoError(t, err)
	ctx := harness.Context(t)
	usable, done := make(chan struct{}), make(chan error, 1)
	var result mirrorstatus.Status
	go func() {
		var err error
		if operation == "switchover" {
			result, err = client.Switchover(ctx, "m", mirrorstatus.SwitchoverRequest{Usable: func() { close(usable) }})
		} else {
			result, err = client.FailoverOf(ctx, "m", console.FailoverRequest{Consistent: operation == "consistent", Usable: func() { close(usable) }})
		}
		done <- err
	}()
	harness.Receive(t, "applications can work", usable)
	if got := hook.moves(); got != meta.RouteStandby {
		t.Errorf("the hook's moves are %q", got)
	}
	if p := statusOf(t, standby, "quiet", 2); p.Promotion != nil {
		t.Fatalf("a quiet partition was promoted first: %+v", p)
	}
	if got := committed(t, adm, "readers", "quiet", 2); got != 1 {
		t.Errorf("the group's offset in a partition that still waits is %d, want its end", got)
	}
	if at := standby.Produce(t, "busy", 0, "after"); at != 2 {
		t.Errorf("the first new record has offset %d", at)
	}
	commit(t, adm, "readers", "busy", 3)

	store.release()
	if at := standby.Produce(t, "quiet", 2, "after"); at != 1 {
		t.Errorf("the first new record of a quiet partition has offset %d", at)
	}
	if err, _ := harness.Receive(t, "the operation ends", done); err != nil {
		t.Fatal(err)
	}
	if got := committed(t, adm, "readers", "busy", 0); got != 3 {
		t.Errorf("the last batch has changed a new commit to %d", got)
	}
	if got := hook.moves(); got != meta.RouteStandby || len(result.Partitions) != 4 {
		t.Errorf("the hook's moves are %q, and the result is %+v", got, result)
	}
	for _, p := range result.Partitions {
		if p.Promotion == nil || p.Promotion.At != result.Partitions[0].Promotion.At {
			t.Errorf("%s-%d was not promoted at the same time as the others: %+v", p.Topic, p.Partition, p.Promotion)
		}
	}
}

func TestSwitchoverFencesBusyPartitionsLast(t *testing.T) {
	t.Parallel()
	store, hook := newDelayedStore(t, func(rec *meta.PartitionRecord) bool { return rec.Fence != nil }), newScriptedHook(t)
	source := harness.StartBroker(t, harness.WithOptions(server.Options{Store: store}), fewOffsets)
	standby := startStandby(t, fewOffsets, hook.setting(), harness.WithSetting("mirror.promotion.batch.partitions", "1"),
		harness.WithSetting("mirror.switchover.quiet.ms", "3600000"))
	defer store.release()

	source.CreateTopic(t, "busy", 1, nil)
	source.CreateTopic(t, "quiet", 3, nil)
	source.Produce(t, "busy", 0, "first")
	source.Produce(t, "quiet", 2, "only")
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{source.Addr}})
	awaitEnd(t, standby, "busy", 0, 1)
	awaitEnd(t, standby, "quiet", 2, 1)
	source.Produce(t, "busy", 0, "second")
	awaitEnd(t, standby, "busy", 0, 2)
	harness.Eventually(t, "every partition has been fetched", func() bool {
		return !slices.ContainsFunc(status(t, standby).Partitions, func(p mirrorstatus.PartitionStatus) bool { return p.State != meta.MirrorMirroring || p.SrcEnd < 0 })
	})
	quiet, _ := source.Image().TopicByName("quiet")
	prefix := meta.KeysOf(source.ClusterID()).Partitions(quiet.ID)
	store.prefix.Store(&prefix)

	client, err := console.NewClient(operate(t, standby).args[1], console.Credentials{})
	must.NoError(t, err)
	ctx, done := harness.Context(t), make(chan error, 1)
	var result mirrorstatus.Status
	go func() {
		var err error
		result, err = client.Switchover(ctx, "m", mirrorstatus.SwitchoverRequest{Reverse: true})
		done <- err
	}()
	harness.Receive(t, "the quiet partitions are being fenced", store.reached)
	if at := source.Produce(t, "busy", 0, "third"); at != 2 {
		t.Errorf("the record that was written meanwhile has offset %d", at)
	}
	if e, _ := standby.Image().Mirror("m"); e.Record.Route != nil {
		t.Errorf("the clients have been disconnected already: %+v", e.Record.Route)
	}

	store.release()
	if err, _ := harness.Receive(t, "the switchover ends", done); err != nil {
		t.Fatal(err)
	}
	if !slices.ContainsFunc(result.Message, func(line string) bool { return strings.Contains(line, "now mirrors this cluster") }) {
		t.Errorf("the switchover says %q", result.Message)
	}
	if busy, quiet := standby.Produce(t, "busy", 0, "after"), standby.Produce(t, "quiet", 2, "after"); busy != 3 || quiet != 1 {
		t.Errorf("the first new records have offsets %d and %d, want 3 and 1", busy, quiet)
	}
}
