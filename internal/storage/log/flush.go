package log

import (
	"slices"
	"sync/atomic"

	"tidemark/internal/base/assert"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/vfs"
)

// FlushJob is one flush under way: the owner starts it, Sync may run on any
// goroutine, the owner ends it. Appends go on meanwhile; a roll, too.
type FlushJob struct {
	l         *Log
	to        types.Offset // everything below is on disk afterwards
	cuts      int          // Log.cuts at the start
	syncDir   bool
	files     []*segment // data to sync
	indexes   []*segment // segments whose indexes were written since
	snapshots []string
	released  atomic.Bool
}

// syncAll is Flush for the middle of another procedure. It does not wait for jobs that are under way.
func (l *Log) syncAll() error {
	if err := l.usable(); err != nil {
		return err
	}
	j := l.newFlushJob()
	return l.EndFlush(j, j.Sync())
}

// NeedsSync (W) reports whether StartBackgroundSync has anything to do.
func (l *Log) NeedsSync() bool {
	return l.marks.recovery < l.marks.end || l.active().entries.pending > 0
}

// StartBackgroundSync (W) is StartFlush for a job that bounds the work of the next recovery and the memory of
// the indexes. It may overlap any other operation, including another flush.
func (l *Log) StartBackgroundSync() (*FlushJob, error) {
	err := l.usable()
	if err != nil {
		return nil, err
	}
	err = l.takeRecentSnapshot()
	if err == nil && l.active().entries.pending > 0 {
		err = l.storeIndexes(l.active())
	}
	if ignoreNoSpace(err) != nil {
		return nil, err
	}
	return l.newFlushJob(), nil
}

// StartFlush (W) captures what a flush up to the log end must sync. At most one
// job is under way at a time: end the one before first.
func (l *Log) StartFlush() (*FlushJob, error) {
	if err := l.usable(); err != nil {
		return nil, err
	}
	assert.That(l.flush == nil, "I-27: a second flush began before the first ended")
	l.flush = l.newFlushJob()
	return l.flush, nil
}

func (l *Log) newFlushJob() *FlushJob {
	j := &FlushJob{l: l, to: l.marks.end, cuts: l.cuts, syncDir: l.folderChanged, snapshots: l.unsyncedSnapshots}
	for _, other := range l.jobs { // this one may end first
		j.syncDir = j.syncDir || other.syncDir
		j.snapshots = append(j.snapshots, other.snapshots...)
		j.indexes = append(j.indexes, other.indexes...)
	}
	l.jobs = append(l.jobs, j)
	l.unsyncedSnapshots, l.folderChanged = nil, false
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range l.segs {
		if s.next > l.marks.recovery || s == l.active() {
			s.acquire()
			j.files = append(j.files, s)
		}
		if s.unsynced {
			s.unsynced, s.unsyncedEntries = false, false
			j.indexes = append(j.indexes, s)
		}
	}
	return j
}

// Offset is the log end that the job makes durable.
func (j *FlushJob) Offset() types.Offset { return j.to }

// Sync does the I/O of the flush, data before names. Any goroutine.
func (j *FlushJob) Sync() error {
	// The kernel reports a failed write to only one sync, so the log's jobs take turns and share the failure.
	j.l.syncing.Lock()
	defer j.l.syncing.Unlock()
	if j.l.syncFailure == nil {
		j.l.syncFailure = j.sync()
	}
	return j.l.syncFailure
}

func (j *FlushJob) sync() error {
	for _, s := range j.files {
		f, err := s.data.get(s, logSuffix)
		if s.retired.Load() {
			continue // cut or compacted meanwhile: whoever did that syncs what took its place
		}
		if err != nil {
			return err
		}
		if err := f.SyncData(); err != nil {
			return err
		}
	}
	for _, s := range j.indexes {
		if err := s.syncIndexes(); err != nil {
			return err
		}
	}
	for _, name := range j.snapshots {
		if err := vfs.IgnoreAbsent(vfs.SyncFile(j.l.fs, join(j.l.dir, name))); err != nil {
			return err
		}
	}
	if !j.syncDir {
		return nil
	}
	return j.l.fs.SyncDir(j.l.dir)
}

// EndFlush (W) takes the outcome of Sync: the recovery point rises to the job's
// offset, or the log goes offline, because after a failed sync nobody knows
// what the disk holds.
func (l *Log) EndFlush(j *FlushJob, err error) error {
	if l.flush == j {
		l.flush = nil
	}
	l.jobs = slices.DeleteFunc(l.jobs, func(other *FlushJob) bool { return other == j })
	j.Release()
	if l.offline != nil {
		return l.offline
	}
	if err != nil {
		return l.fail("flush", err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if j.cuts == l.cuts { // else bytes below j.to may be newer than the sync
		l.marks.recovery = max(l.marks.recovery, j.to)
	}
	return nil
}

// Release lets go of the job's files. It replaces EndFlush if the log has been closed or is offline.
func (j *FlushJob) Release() {
	if j.released.Swap(true) {
		return
	}
	for _, s := range j.files {
		s.release()
	}
}

// Flush (W) syncs everything up to the log end; the recovery point follows.
func (l *Log) Flush() error {
	j, err := l.StartFlush()
	if err != nil {
		return err
	}
	return l.EndFlush(j, j.Sync())
}
