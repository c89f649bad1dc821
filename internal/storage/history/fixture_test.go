package history

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"testing"

	"tidemark/internal/config"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/timeline"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/vfs"
)

const hour types.Millis = 3600_000

// disk is a file system whose free space is a number.
type disk struct {
	vfs.FS
	free int64
	// freeInodes is out of 1,000.
	freeInodes int64
	noLinks    bool
}

func (d *disk) Link(from, to string) error {
	if d.noLinks {
		return errors.ErrUnsupported
	}
	return d.FS.Link(from, to)
}

func (d *disk) FreeBytes(string) (int64, error) { return d.free, nil }

// node is a store with the logs of mirror m, and a clock that only the test moves.
type node struct {
	*Store
	t        *testing.T
	disk     *disk
	cfg      *config.Broker
	image    *meta.Image
	revision meta.Revision
	clock    types.Millis
	// jumped is how far the clock has been set. With unreachable, polls of the source fail.
	jumped      types.Millis
	unreachable bool
	forks       int
}

type testLog struct {
	*log.Log
	n       *node
	id      meta.PartitionID
	replica *Replica
	epoch   types.LeaderEpoch
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func newNode(t *testing.T, settings ...config.Setting) *node {
	cfg, _, err := config.Resolve(settings)
	if err != nil {
		t.Fatal(err)
	}
	n := &node{t: t, disk: &disk{FS: vfs.NewMem(), free: 1 << 40, freeInodes: 1000}, cfg: cfg, image: meta.Empty("c"), clock: 1000 * hour}
	n.put(n.image.Keys().Mirror("m"), meta.MirrorRecord{Name: "m", Bootstrap: []string{"source:9092"}, Want: meta.WantRunning, StartID: "s"}.Encode())
	n.open()
	return n
}

func (n *node) open() {
	n.Store = must(Open(Options{
		FS: n.disk, TotalBytes: func(string) (int64, error) { return 10_000, nil }, LogDirs: []string{"/d"}, Config: n.cfg,
		Image: func() *meta.Image { return n.image }, Now: func() types.Millis { return n.clock }, Logger: slog.New(slog.DiscardHandler),
		Elapsed: func() types.Millis { return n.clock - n.jumped }, Inodes: func(string) (int64, int64) { return n.disk.freeInodes, 1000 },
		Window: func(*meta.MirrorRecord) config.HistoryWindow { return must(n.cfg.Mirror.HistoryWindow()) },
		SettingsDelay: func(*meta.MirrorRecord) types.Millis {
			return n.cfg.Mirror.ConfigSyncMs + n.cfg.Mirror.MetadataRefreshMs
		},
	}))
}

func (n *node) put(key string, value []byte) {
	n.revision++
	n.image, _ = n.image.Apply(meta.Events{Revision: n.revision, Events: []meta.Event{{KV: meta.KV{Key: key, Value: value, CreateRevision: 1, ModRevision: n.revision}}}})
	for fault := range n.image.Faults() {
		n.t.Fatal(fault)
	}
}

// tick lets an interval pass and records.
func (n *node) tick() types.Millis {
	n.clock += n.Interval()
	n.SeeContact("m", n.Interval(), !n.unreachable)
	at := n.Record()
	n.clock++
	return at
}

// resume records until the gap after an interruption has ended.
func (n *node) resume() types.Millis {
	n.tick()
	n.tick()
	return n.tick()
}

// restart opens the store again, as after a crash.
func (n *node) restart(logs ...*testLog) {
	n.open()
	for _, l := range logs {
		l.attach()
	}
}

func (n *node) setClock(by types.Millis) { n.clock, n.jumped = n.clock+by, n.jumped+by }

func (n *node) changeMirror(change func(*meta.MirrorRecord)) {
	e, _ := n.image.Mirror("m")
	rec := *e.Record
	change(&rec)
	n.put(n.image.Keys().Mirror("m"), rec.Encode())
}

func (n *node) setTopic(id types.TopicID, name string, configs map[string]string) {
	n.put(n.image.Keys().Name(name), meta.NameRecord{ID: id}.Encode())
	n.put(n.image.Keys().Topic(id), meta.TopicRecord{ID: id, Name: name, Partitions: 1, Configs: configs}.Encode())
}

func (n *node) newLog(name string, configs map[string]string) *testLog {
	l := &testLog{n: n}
	copy(l.id.Topic[:], name)
	me := n.cfg.NodeID
	n.setTopic(l.id.Topic, name, configs)
	n.put(n.image.Keys().Partition(l.id.Topic, 0), meta.PartitionRecord{
		Replicas: []types.BrokerID{me}, ISR: []meta.ISRMember{{ID: me, BrokerEpoch: 1}}, Leader: me, LeaderBrokerEpoch: 1, MinISR: 1,
		Timelines: timeline.FreshRoot("t"), Mirror: &meta.MirrorState{Name: "m", State: meta.MirrorMirroring, StartID: "s"},
	}.Encode())
	c := log.DefaultConfig()
	c.SegmentBytes, c.Compact, c.RetentionMs, c.DeleteRetentionMs = 400, true, -1, 1
	l.Log = n.openLog(log.Options{Dir: "/d/" + name + "-0", TopicPartition: types.TopicPartition{Topic: name}, Config: c})
	l.attach()
	return l
}

func (n *node) openLog(o log.Options) *log.Log {
	o.FS, o.Now = n.disk, func() types.Millis { return n.clock }
	l, _, err := log.Open(o)
	if err != nil {
		n.t.Fatal(err)
	}
	return l
}

func (l *testLog) attach() {
	rec, _ := l.n.image.Partition(l.id.Topic, 0)
	l.replica = l.n.Attach(l.id.Topic, Log{Log: l.Log, Record: rec, Leads: true, Do: func(_ context.Context, f func() error) error { return f() }})
}

// write appends and commits one batch for each key.
func (l *testLog) write(keys ...int) {
	for _, key := range keys {
		end := l.View().LogEnd
		b := batch.NewBuilder(batch.BuilderOptions{BaseOffset: end, LeaderEpoch: l.epoch})
		b.Append(l.n.clock, fmt.Append(nil, key), fmt.Appendf(nil, "%d in epoch %d", end, l.epoch))
		must(l.AppendAsFollower(must(b.Build()), l.epoch))
	}
	l.replica.Observe(l.SetHighWatermark(l.View().LogEnd))
}

func (l *testLog) deleteBefore(o types.Offset) {
	must(l.RaiseLogStart(o, true, log.CutReason{}))
	l.replica.Observe(l.View())
	must(l.EnforceRetention(l.n.clock))
	l.replica.Observe(l.View())
}

func (l *testLog) compact() {
	if c := must(l.StartCompaction(l.n.clock, log.CompactionLimits{MaxKeys: 1000})); c != nil {
		must(l.FinishCompaction(c, c.Run(context.Background())))
	}
	l.replica.Observe(l.View())
}

// records lists what a consumer reads below an offset.
func records(l *log.Log, end types.Offset) (list []string) {
	start := l.View().LogStart
	for next := start; next < end; {
		c := must(l.Read(next, log.ReadLimit{To: end, MaxBytes: 1, MinOne: true}))
		raw := must(c.ReadInto(nil))
		if c.Release(); len(raw) == 0 {
			break
		}
		for it := batch.Records(raw, nil); it.Next(); {
			list = append(list, fmt.Sprintf("%d: %s=%s", it.Record.Offset, it.Record.Key, it.Record.Value))
		}
		h := must(batch.ParseHeader(raw))
		next = h.NextOffset()
	}
	return list
}

// restore returns the records of a time. It reads them after a clean or an unclean open, and after a restart.
func (l *testLog) restore(at types.Millis) ([]string, Extent, error) {
	n := l.n
	past, err := n.At("m", at)
	if err != nil {
		return nil, Extent{}, err
	}
	e, err := past.Extent(l.id)
	if err != nil {
		return nil, e, err
	}
	_, create, err := past.Fork(context.Background(), l.id, e.Start, e.End)
	if err != nil {
		return nil, e, err
	}
	n.forks++
	dir := fmt.Sprintf("/d/fork-%d", n.forks)
	m, err := create(log.Fork{Dir: dir, TopicID: types.TopicID{1}})
	if err != nil {
		return nil, e, err
	}
	o := log.Options{Dir: dir, Config: l.Config(), CleanShutdown: n.forks%2 == 0, RecoveryPoint: m.RecoveryPoint, HighWatermark: m.HighWatermark, LogStart: m.LogStart}
	var got [2][]string
	for i := range got {
		fork := n.openLog(o)
		if v := fork.View(); v.LogStart != e.Start || v.LogEnd != e.End {
			n.t.Fatalf("the fork has %d to %d instead of %+v", v.LogStart, v.LogEnd, e)
		}
		got[i], o.CleanShutdown = records(fork, e.End), true
		if err := fork.Close(); err != nil {
			n.t.Fatal(err)
		}
	}
	if fmt.Sprint(got[0]) != fmt.Sprint(got[1]) {
		n.t.Fatalf("a restart changed the fork from %v to %v", got[0], got[1])
	}
	if report := must(log.VerifyDir(n.disk, dir)); len(report.Problems) > 0 {
		n.t.Fatalf("the fork is damaged: %v", report.Problems)
	}
	return got[0], e, nil
}
