package kafkadir

import (
	"errors"
	"fmt"
	"testing"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/log/dirfiles"
	"tidemark/internal/storage/vfs"
)

var orders = types.TopicPartition{Topic: "orders"}

func check(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func openLog(t *testing.T, fsys vfs.FS, dir string, end types.Offset) (*log.Log, log.Recovery) {
	t.Helper()
	l, recovery, err := log.Open(log.Options{
		FS: fsys, Dir: dir, TopicPartition: orders, TopicID: types.TopicID{1}, Config: log.DefaultConfig(),
		Now: func() types.Millis { return 1000 }, CleanShutdown: true, RecoveryPoint: end, HighWatermark: end,
	})
	check(t, err)
	return l, recovery
}

// generated has 3,000 records of 200 bytes from offset 7 on. The last ten are in an open transaction.
func generated(t *testing.T) *vfs.Mem {
	fsys := vfs.NewMem()
	w, err := NewWriter(fsys, "/first")
	check(t, err)
	g := Generated{TopicPartition: orders, TopicID: types.TopicID{1}, Start: 7, Epoch: 3, At: 1000}
	for i := range 3000 {
		r := Record{Key: fmt.Append(nil, i), Value: make([]byte, 200)}
		if i >= 2990 {
			r.Producer = &batch.Producer{ID: 9, Epoch: 2}
		}
		g.Records = append(g.Records, r)
	}
	check(t, w.Generate(g))
	_, err = w.Finish(dirfiles.MetaProperties{ClusterID: "c", NodeID: 1})
	check(t, err)
	return fsys.CrashClone(vfs.CrashConfig{})
}

func requireGenerated(t *testing.T, fsys vfs.FS, dir string) *log.Log {
	t.Helper()
	l, recovery := openLog(t, fsys, dir, 3007)
	view, open := l.View(), l.OpenTransactions()
	if view.LogStart != 7 || view.LogEnd != 3007 || view.LastEpoch != 3 || len(open) != 1 || open[0].FirstOffset != 2997 {
		t.Errorf("%+v, open %v", view, open)
	}
	if recovery.IndexesRebuilt+recovery.ProducersReplayed+recovery.SnapshotsDropped > 0 || recovery.HistoryRebuilt {
		t.Errorf("it needed repairs: %+v", recovery)
	}
	return l
}

// linked returns a directory with links to a generated log, after a power loss.
func linked(t *testing.T) (*vfs.Mem, Ends) {
	fsys := generated(t)
	l := requireGenerated(t, fsys, "/first/orders-0")
	check(t, l.Close())
	w, err := NewWriter(fsys, "/kafka")
	check(t, err)
	check(t, w.Link(l.Dir(), l.View(), orders, types.TopicID{1}, nil), w.Bootstrap(NewMetadata(), 1000, []byte("node.id=1")))
	ends, err := w.Finish(dirfiles.MetaProperties{ClusterID: "c", NodeID: 1})
	check(t, err)
	return fsys.CrashClone(vfs.CrashConfig{}), ends
}

func TestALinkedLogIsDurableAndContinuesInItsOwnSegment(t *testing.T) {
	fsys, ends := linked(t)
	for base, links := range map[types.Offset]int{7: 2, 3007: 1} {
		if info, err := fsys.Stat("/kafka/orders-0/" + log.FileName(base, logSuffix)); err != nil || info.Links != links {
			t.Errorf("segment %d: %+v, %v", base, info, err)
		}
	}
	for _, name := range []string{PropertiesFile, metadataDir + "/" + bootstrapFile, log.LogStartFile,
		dirfiles.MetaPropertiesFile} {
		if info, err := fsys.Stat("/kafka/" + name); err != nil || info.Size == 0 {
			t.Errorf("%s: %+v, %v", name, info, err)
		}
	}
	check(t, CheckUnchanged(fsys, "/kafka", ends))
	requireGenerated(t, fsys, "/kafka/orders-0")
}

func metadataLog(t *testing.T, base types.Offset, kinds ...byte) (name string, content []byte) {
	b := batch.NewBuilder(batch.BuilderOptions{BaseOffset: base})
	for _, kind := range kinds {
		b.Append(0, nil, []byte{1, kind, 0})
	}
	raw, err := b.Build()
	check(t, err)
	return metadataDir + "/" + log.FileName(base, logSuffix), raw
}

func TestKafkasWritesAreFound(t *testing.T) {
	expect := func(changed bool) func(name string, content []byte) {
		return func(name string, content []byte) {
			t.Helper()
			fsys, ends := linked(t)
			check(t, vfs.WriteAtomic(fsys, "/kafka/"+name, content))
			if err := CheckUnchanged(fsys, "/kafka", ends); errors.Is(err, ErrChanged) != changed || !changed && err != nil {
				t.Errorf("%s: %v", name, err)
			}
		}
	}
	const registerBroker = 0
	expect(false)(metadataLog(t, 0, topicRecord, configRecord, endTransactionRecord, registerBroker, producerIDsRecord))
	expect(true)(metadataLog(t, 0, topicRecord, endTransactionRecord, aclRecord))
	expect(true)(metadataLog(t, 500, registerBroker))
	expect(true)("orders-0/"+log.FileName(3007, logSuffix), []byte("a batch"))
	expect(true)("orders-0/"+log.FileName(3008, logSuffix), nil) // the new records have expired
}
