package server

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"tidemark/internal/config"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/wire"
	"tidemark/internal/storage/vfs"
	"tidemark/internal/storage/vfs/faultfs"
)

// backlogSize is far more than the logs that a node opens at a time.
const backlogSize = 100

// midStart is a node that serves used-0, and whose disk holds up the opening of every log of topic quiet.
type midStart struct {
	*Broker
	w      *world
	disk   *vfs.Mem
	faulty *faultfs.FS
	quiet  types.TopicID
	gate   *faultfs.Gate
	cancel context.CancelFunc
	done   chan error
}

// startHalfway writes one record to each partition, ends the node by a crash or cleanly, and starts it again.
func startHalfway(t *testing.T, crash bool) *midStart {
	return startHolding(t, newWorld(t, "num.shards=1024", "num.recovery.threads.per.data.dir=64"), crash, "quiet-*")
}

// startHolding is startHalfway for a disk that holds up only the partitions that match a pattern.
func startHolding(t *testing.T, w *world, crash bool, held string) *midStart {
	w.fs.(*vfs.Mem).SetClock(time.Now)
	b := w.open()
	m := &midStart{w: w, quiet: createTopic(t, b, "quiet", backlogSize), gate: faultfs.NewGate(), done: make(chan error, 1)}
	createTopic(t, b, "used", 1)
	for n := range int32(backlogSize) {
		mustAppend(t, mustPartition(t, b, "quiet", n), "x")
	}
	w.fs.(*vfs.Mem).SetClock(func() time.Time { return time.Now().Add(time.Hour) })
	mustAppend(t, mustPartition(t, b, "used", 0), "x")
	if crash {
		w.crash(b, w.fs.(*vfs.Mem))
	} else {
		closeNode(t, b)
	}
	m.disk, m.faulty = w.fs.(*vfs.Mem), faultfs.New(w.fs)
	m.faulty.Inject(faultfs.Rule{Kinds: faultfs.Open, Pattern: "/data/" + held + "/*.log", Gate: m.gate})
	cfg, _, err := config.Resolve(w.set)
	if err != nil {
		t.Fatal(err)
	}
	m.Broker = newBroker(cfg, Options{FS: m.faulty, Store: w.store, OpenFirst: 1})
	ctx, cancel := context.WithCancel(testContext(t))
	m.cancel = cancel
	go func() { m.done <- m.start(ctx); close(m.done) }()
	t.Cleanup(func() { cancel(); _ = m.finish(); _ = m.abort() })
	select {
	case <-m.gate.Arrived():
	case err := <-m.done:
		t.Fatalf("the start ended: %v", err)
	}
	return m
}

func (m *midStart) finish() error {
	m.gate.Release()
	return <-m.done
}

func wantQuietRecords(t *testing.T, b *Broker) {
	t.Helper()
	for n := range int32(backlogSize) {
		if at := mustAppend(t, mustPartition(t, b, "quiet", n), "y"); at != 1 {
			t.Errorf("quiet-%d continues at offset %d", n, at)
		}
	}
}

func afterEachStop(t *testing.T, f func(t *testing.T, m *midStart, crashed bool)) {
	for _, crash := range []bool{false, true} {
		t.Run(fmt.Sprint("crash=", crash), func(t *testing.T) { f(t, startHalfway(t, crash), crash) })
	}
}

func TestRecentPartitionsAreServedBeforeTheNodeIsReady(t *testing.T) {
	afterEachStop(t, func(t *testing.T, m *midStart, _ bool) {
		select {
		case <-m.Broker.gate.open:
		default:
			t.Fatal("requests are held back")
		}
		if at := mustAppend(t, mustPartition(t, m.Broker, "used", 0), "y"); at != 1 {
			t.Errorf("used-0 continues at offset %d", at)
		}
		_, err := m.partitions.Leader(m.quiet, 0)
		wantCode(t, "a deferred partition", err, wire.ErrNotLeaderOrFollower)
		_, err = verbs{m.Broker}.Verb(t.Context(), "status", nil)
		wantCode(t, "a mirror operation", err, wire.ErrBrokerNotAvailable)
		gone, cancel := context.WithCancel(t.Context())
		cancel()
		if _, err := m.Broker.gate.Handle(gone, &wire.Request{Key: wire.KeyDescribeLogDirs}); !errors.Is(err, context.Canceled) {
			t.Errorf("DescribeLogDirs did not wait: %v", err)
		}
		if m.Ready() == nil {
			t.Error("the node is ready while logs are unopened")
		}
		if err := errors.Join(m.finish(), m.Ready()); err != nil {
			t.Fatal(err)
		}
		wantQuietRecords(t, m.Broker)
		closeNode(t, m.Broker)
		if !m.w.hasCleanMark() {
			t.Error("no clean-shutdown mark")
		}
	})
}

func TestARequestedPartitionIsOpenedNext(t *testing.T) {
	m := startHalfway(t, false)
	// The oldest log is the last in the backlog. All others but the first few now wait at a second gate.
	_, _ = m.partitions.Leader(m.quiet, 0)
	others := faultfs.NewGate()
	defer others.Release()
	m.faulty.Inject(faultfs.Rule{Kinds: faultfs.List, Pattern: "/data/quiet-[1-5]*", Gate: others})
	m.gate.Release()
	eventually(t, "the requested partition is served", func() bool {
		_, err := m.partitions.Leader(m.quiet, 0)
		return err == nil
	})
}

func TestShutdownInTheMiddleOfAStart(t *testing.T) {
	afterEachStop(t, func(t *testing.T, m *midStart, crashed bool) {
		mustAppend(t, mustPartition(t, m.Broker, "used", 0), "y")
		m.cancel()
		if err := errors.Join(m.finish(), m.abort()); !errors.Is(err, context.Canceled) {
			t.Fatal(err)
		}
		if m.w.hasCleanMark() == crashed {
			t.Errorf("clean-shutdown mark: %v", m.w.hasCleanMark())
		}
		b := m.w.open()
		wantQuietRecords(t, b)
		if end := logEnd(t, mustPartition(t, b, "used", 0)); end != 2 {
			t.Errorf("used-0 ends at %d", end)
		}
	})
}

func TestCrashInTheMiddleOfAStart(t *testing.T) {
	afterEachStop(t, func(t *testing.T, m *midStart, _ bool) {
		mustAppend(t, mustPartition(t, m.Broker, "used", 0), "y")
		m.dirs.WriteCheckpoints(m.Image())
		m.w.fs = m.disk.CrashClone(vfs.CrashConfig{KeepBlock: 1, KeepEntry: 1})
		m.cancel()
		_, _ = m.finish(), m.abort()
		if m.w.hasCleanMark() {
			t.Error("the clean-shutdown mark survived")
		}
		b := m.w.open()
		wantQuietRecords(t, b)
		if end := logEnd(t, mustPartition(t, b, "used", 0)); end != 2 {
			t.Errorf("used-0 ends at %d", end)
		}
	})
}

func TestDeletingATopicInTheBacklog(t *testing.T) {
	m := startHalfway(t, true)
	if err := m.Topics().Delete(testContext(t), m.quiet); err != nil {
		t.Fatal(err)
	}
	if err := m.finish(); err != nil {
		t.Fatal(err)
	}
	names, err := m.disk.List("/data")
	for n := range backlogSize {
		if name := fmt.Sprint("quiet-", n); err != nil || slices.Contains(names, name) {
			t.Errorf("%s is still there (%v)", name, err)
		}
	}
	closeNode(t, m.Broker)
	if !m.w.hasCleanMark() {
		t.Error("no clean-shutdown mark")
	}
}
