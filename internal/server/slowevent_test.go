package server

import (
	"encoding/binary"
	"errors"
	"sync"
	"testing"
	"time"

	"tidemark/internal/broker/api"
	"tidemark/internal/broker/partition"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/vfs"
	"tidemark/internal/storage/vfs/faultfs"
)

// holdSyncs makes the syncs of matching files wait until the gate is released.
func holdSyncs(disk *faultfs.FS, pattern string) *faultfs.Gate {
	gate := faultfs.NewGate()
	disk.Inject(faultfs.Rule{Kinds: faultfs.Sync, Pattern: pattern, Gate: gate})
	return gate
}

// appendWhileHeld requires a write to be acknowledged while a sync waits at the gate, and then releases it.
func appendWhileHeld(t *testing.T, gate *faultfs.Gate, p *partition.Partition) {
	t.Helper()
	var writing sync.WaitGroup
	defer writing.Wait()
	defer gate.Release()
	select {
	case <-gate.Arrived():
	case <-testContext(t).Done():
		t.Fatal("no sync has begun")
	}
	result := make(chan error, 1)
	writing.Go(func() { result <- appendKeyed(t, p) })
	eventually(t, "the write is acknowledged during the sync", func() bool { return len(result) > 0 })
	if err := <-result; err != nil {
		t.Fatal(err)
	}
}

func appendKeyed(t *testing.T, p *partition.Partition) error {
	builder := batch.NewBuilder(batch.BuilderOptions{})
	builder.Append(types.Millis(time.Now().UnixMilli()), []byte("key"), []byte("value"))
	raw, err := builder.Build()
	if err != nil {
		return err
	}
	request := api.AppendRequest{Acks: -1, Timeout: time.Minute, LeaderEpoch: types.NoLeaderEpoch, RequestVersion: 9}
	_, err = p.Append(testContext(t), raw, request)
	return err
}

func TestSlowWorkOnALogDelaysNoOtherPartition(t *testing.T) {
	for name, work := range map[string]func(*partition.Owned) error{"truncation": truncateLog, "repair": repairLog} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, "num.shards=1")
			disk := faultfs.New(w.fs)
			w.fs = disk
			b := w.open()
			createTopic(t, b, "a", 2, "segment.bytes", "100")
			slow := mustPartition(t, b, "a", 0)
			for range 5 {
				mustAppend(t, slow, "x")
			}
			gate, result := holdSyncs(disk, "/data/a-0/*"), make(chan error, 1)
			go func() { result <- slow.Do(t.Context(), work) }()
			appendWhileHeld(t, gate, mustPartition(t, b, "a", 1))
			if err := <-result; err != nil {
				t.Error(err)
			}
		})
	}
}

func truncateLog(o *partition.Owned) error {
	_, err := o.Log().Cut(1, log.CutReason{Cause: log.CauseTimeline, Order: log.OrderedByMetadata, LeaderHighWatermark: -1})
	return err
}

func repairLog(o *partition.Owned) error {
	l := o.Log()
	if err := l.MarkUnchecked(); err != nil {
		return err
	}
	r, err := l.StartRepair(l.BeginCheck())
	if err != nil {
		return err
	}
	defer r.Discard()
	if err := r.Assemble(r.End); err != nil {
		return err
	}
	return l.FinishRepair(r, 0)
}

// Both partitions share the follower's fetcher, as well as its shard.
func TestAFollowerThatTruncatesOnePartitionReplicatesTheOthers(t *testing.T) {
	t.Parallel()
	f := newFleet(t, 1, "num.shards=1", "replica.lag.time.max.ms=600000")
	var disk *faultfs.FS
	f.over = func(fs vfs.FS) vfs.FS {
		disk = faultfs.New(fs)
		return disk
	}
	leader, follower := f.nodes[1].Broker, f.start(2).Broker
	f.meet(2)
	f.create("a", map[int32][]types.BrokerID{0: {1, 2}, 1: {1, 2}})
	slow, other := mustPartition(t, leader, "a", 0), mustPartition(t, leader, "a", 1)
	eventually(t, "both partitions take writes", func() bool { return appendKeyed(t, other) == nil && appendKeyed(t, slow) == nil })
	diverged := mustPartition(t, follower, "a", 0)
	eventually(t, "the follower is idle", func() bool { return diverged.Log().View().HighWatermark == logEnd(t, slow) })

	surplus := oneBatch(t, "only", "at", "the", "follower")
	binary.BigEndian.PutUint64(surplus, uint64(logEnd(t, slow)))
	binary.BigEndian.PutUint32(surplus[12:], 0) // the leader epoch
	err := diverged.Do(t.Context(), func(o *partition.Owned) error {
		appended, err := o.Log().AppendAsFollower(surplus, 0)
		return errors.Join(err, appended.StoppedBy)
	})
	if err != nil {
		t.Fatal(err)
	}
	gate := holdSyncs(disk, "/data/a-0/*")
	if _, err := appendTo(t, slow, 1, "x"); err != nil {
		t.Error(err)
	}
	appendWhileHeld(t, gate, other)
}

func TestASlowRecoveryDelaysNoOtherPartition(t *testing.T) {
	t.Parallel()
	m := startHolding(t, newWorld(t, "num.shards=1"), true, "quiet-7")
	appendWhileHeld(t, m.gate, mustPartition(t, m.Broker, "used", 0))
	if err := m.finish(); err != nil {
		t.Fatal(err)
	}
	wantQuietRecords(t, m.Broker)
}

func TestAPartitionTakesWritesWhileACompactionSyncsIt(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "log.cleaner.backoff.ms=10", "log.flush.background.interval.ms=0")
	disk := faultfs.New(w.fs)
	w.fs = disk
	b := w.open()
	createTopic(t, b, "a", 1, "segment.bytes", "200") // two batches
	p := mustPartition(t, b, "a", 0)
	for range 5 {
		if err := appendKeyed(t, p); err != nil {
			t.Fatal(err)
		}
	}
	gate := holdSyncs(disk, "/data/a-0/*4.log")
	alter(t, b, "a", api.ConfigChange{Name: "cleanup.policy", Value: new("compact")})
	appendWhileHeld(t, gate, p)
}
