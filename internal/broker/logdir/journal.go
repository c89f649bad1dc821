package logdir

import (
	"tidemark/internal/core/types"
	"tidemark/internal/storage/vfs"
)

// WriteBackInterval is how often WriteBackJournals must be called.
const WriteBackInterval types.Millis = 2000

// maxPostponed is how many intervals a busy journal's write-back may wait.
const maxPostponed = 30

// recordsPerInterval lengthens the wait for a large journal: the pauses between the steps of a
// switchover grow with it, and the next step would replace the same files again.
const recordsPerInterval = 5000

// writeBackTimer keeps write-backs out of the way of an election or failover in progress.
type writeBackTimer struct {
	version   int64
	postponed int
	idle      int // intervals since the last commit
	failing   bool
}

func (t *writeBackTimer) due(version int64, records int) bool {
	if t.idle++; version != t.version {
		t.version, t.idle = version, 0
	}
	busy := t.idle <= records/recordsPerInterval || t.failing
	if t.postponed++; busy && t.postponed < maxPostponed {
		return false
	}
	t.postponed = 0
	return true
}

// WriteBackJournals updates the partitions' checkpoint files from the journals that are due.
func (s *Set) WriteBackJournals() {
	for _, d := range s.dirs {
		if d.Failure() != nil || !d.writeBack.due(d.Journal.Version()) {
			continue
		}
		err := d.Journal.WriteBack()
		d.writeBack.failing = err != nil
		if vfs.IsDiskFault(err) {
			d.Fail(err)
		} else if err != nil {
			s.o.Logger.Warn("cannot update checkpoint files; the journal keeps their content", "dir", d.Path, "err", err)
		}
	}
}
