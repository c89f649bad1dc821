package server

import (
	"testing"

	"tidemark/internal/storage/log/dirfiles"
	"tidemark/internal/storage/vfs"
	"tidemark/internal/storage/vfs/faultfs"
)

// crash leaves the world's disk as kill -9 would.
func (w *world) crash(b *Broker, disk *vfs.Mem) {
	w.t.Helper()
	w.fs = disk.CrashClone(vfs.CrashConfig{KeepBlock: 1, KeepEntry: 1})
	_ = b.Close(testContext(w.t)) // it writes to the old disk
}

func (w *world) hasCleanMark() bool {
	_, err := w.fs.Stat("/data/" + dirfiles.CleanShutdownFile)
	return err == nil
}

// The mark would make the next start trust a log that nobody has checked since the crash.
func TestNoCleanMarkWhileALogIsUnrecovered(t *testing.T) {
	for name, c := range map[string]struct {
		fault  faultfs.Rule
		starts bool
	}{
		"the log cannot be read":     {faultfs.Rule{Kinds: faultfs.Read, Pattern: "/data/a-1/*.log"}, true},
		"the start fails before all": {faultfs.Rule{Kinds: faultfs.List, Pattern: "/data/vault"}, false},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			b := w.open()
			createTopic(t, b, "a", 2)
			mustAppend(t, mustPartition(t, b, "a", 1), "x")
			w.crash(b, w.fs.(*vfs.Mem))

			faulty := faultfs.New(w.fs)
			fault := faulty.Inject(c.fault)
			w.fs = faulty
			b, err := w.try()
			if (err == nil) != c.starts || fault.Fired() == 0 {
				t.Fatalf("start after %d faults: %v", fault.Fired(), err)
			}
			if c.starts {
				closeNode(t, b)
			}
			if w.hasCleanMark() {
				t.Error("the clean-shutdown mark was written")
			}

			fault.Remove()
			b = w.open()
			if end := logEnd(t, mustPartition(t, b, "a", 1)); end != 1 {
				t.Errorf("log end %d", end)
			}
			closeNode(t, b)
			if !w.hasCleanMark() {
				t.Error("no clean-shutdown mark after every log was recovered")
			}
		})
	}
}
