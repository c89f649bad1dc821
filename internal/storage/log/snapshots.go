package log

import (
	"errors"
	"slices"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/vfs"
)

// A producer snapshot inside a segment lets a recovery, a truncation or a restore begin there instead of
// at the segment's start. They rely on one rule: if a snapshot is at or below the recovery point, then the
// segment's three indexes are durable up to it.
const (
	// lastingSnapshotBytes is the distance between snapshots that stay as long as their segment.
	lastingSnapshotBytes = 32 << 20
	// recentSnapshotBytes is how much must have been appended for a background sync to take a snapshot.
	recentSnapshotBytes = 256 << 10
	// recentSnapshotsKept of those stay, for truncations near the log end.
	recentSnapshotsKept = 4
	// snapshotBytesPerProducer widens both distances, so that snapshots add at most 5% to the writes.
	snapshotBytesPerProducer = 1 << 10
)

// snapshotSchedule decides when a log takes snapshots inside its active segment.
type snapshotSchedule struct {
	sinceAny, sinceLasting int64 // bytes appended
	recent                 []types.Offset
}

func (l *Log) snapshotDistance(least int64) int64 {
	return max(least, int64(l.producers.Len()-1)*snapshotBytesPerProducer)
}

// noteAppended takes a lasting snapshot if one is due. On a full disk it is skipped.
func (l *Log) noteAppended(bytes int) error {
	l.schedule.sinceAny += int64(bytes)
	l.schedule.sinceLasting += int64(bytes)
	if l.schedule.sinceLasting < l.snapshotDistance(lastingSnapshotBytes) || l.owed != nil {
		return nil
	}
	l.schedule.sinceLasting = 0
	return ignoreNoSpace(l.snapshotActive())
}

// takeRecentSnapshot takes a snapshot if one is due, and removes the oldest of its kind.
func (l *Log) takeRecentSnapshot() error {
	distance := l.snapshotDistance(min(recentSnapshotBytes, int64(l.cfg.SegmentBytes/8)))
	if l.schedule.sinceAny < distance || l.active().size == 0 {
		return nil
	}
	if err := l.snapshotActive(); err != nil {
		return err
	}
	l.schedule.recent = append(l.schedule.recent, l.marks.end)
	if len(l.schedule.recent) <= recentSnapshotsKept {
		return nil
	}
	oldest := l.schedule.recent[0]
	l.schedule.recent = slices.Delete(l.schedule.recent, 0, 1)
	if oldest >= l.marks.end || l.beginsSegment(oldest) {
		return nil
	}
	if err := vfs.RemoveIfThere(l.fs, join(l.dir, FileName(oldest, snapshotSuffix))); err != nil {
		return l.refuse("remove producer snapshot", err)
	}
	return nil
}

func (l *Log) beginsSegment(o types.Offset) bool { return l.segs[l.segmentAt(o)].base == o }

// snapshotActive stores the active segment's indexes, and then the producer state at the log end.
func (l *Log) snapshotActive() error {
	s := l.active()
	if err := l.storeIndexes(s); err != nil {
		return err
	}
	// Usually the flush that takes the recovery point here has yet to begin, and will sync the indexes.
	flushed, unsynced := l.marks.recovery >= l.marks.end, s.unsyncedEntries
	for _, j := range l.jobs {
		flushed, unsynced = flushed || j.to >= l.marks.end, true
	}
	if flushed && unsynced {
		if err := errors.Join(s.syncIndexes(), l.fs.SyncDir(l.dir)); err != nil {
			return l.fail("sync indexes", err)
		}
		s.unsyncedEntries = false
	}
	if err := l.takeSnapshot(); err != nil {
		return l.refuse("write producer snapshot", err)
	}
	l.schedule.sinceAny = 0
	return nil
}

// storeIndexes moves the active segment's index entries from memory to its files.
func (l *Log) storeIndexes(s *segment) error {
	l.folderChanged = true
	entries, stamps, err := s.storedIndexes()
	if err != nil {
		return l.refuse("write indexes", err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	s.entries, s.stamps = entries, stamps
	return nil
}

// removeSnapshots removes the snapshots above one offset and up to another, and returns their offsets.
func (l *Log) removeSnapshots(above, upTo types.Offset) ([]types.Offset, error) {
	all, err := l.snapshots()
	if err != nil {
		return nil, err
	}
	removed := slices.DeleteFunc(all, func(o types.Offset) bool { return o <= above || o > upTo })
	for _, o := range removed {
		name := FileName(o, snapshotSuffix)
		l.unsyncedSnapshots = slices.DeleteFunc(l.unsyncedSnapshots, func(n string) bool { return n == name })
		l.folderChanged = true
		if err := l.fs.Remove(join(l.dir, name)); err != nil {
			return nil, err
		}
	}
	return removed, nil
}

func ignoreNoSpace(err error) error {
	if errors.Is(err, ErrNoSpace) {
		return nil
	}
	return err
}
