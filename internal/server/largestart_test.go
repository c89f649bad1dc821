package server

import (
	"testing"

	"tidemark/internal/storage/vfs/faultfs"
)

// A registration would wait behind the logs that are opening, until it times out.
func TestManyLogsAreOpenedBeforeTheNodeRegisters(t *testing.T) {
	const partitions = 200
	w := newWorld(t, "num.shards=1")
	b := w.open()
	createTopic(t, b, "a", partitions)
	key := b.Image().Keys().Broker(b.NodeID())
	closeNode(t, b)

	slow, gate := faultfs.New(w.fs), faultfs.NewGate()
	slow.Inject(faultfs.Rule{Kinds: faultfs.Open, Pattern: "*.log", Skip: partitions - 1, Gate: gate})
	w.fs = slow
	opened := make(chan error)
	go func() { _, err := w.try(); opened <- err }()
	<-gate.Arrived()
	if kv, _, err := w.store.Get(testContext(t), key); err != nil || kv.ModRevision != 0 {
		t.Errorf("registered at revision %d while a log is opening: %v", kv.ModRevision, err)
	}
	gate.Release()
	if err := <-opened; err != nil {
		t.Fatal(err)
	}
}
