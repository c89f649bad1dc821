package log

import (
	"tidemark/internal/core/types"
	"tidemark/internal/storage/vfs"
)

// RetentionResult tells what retention removed.
type RetentionResult struct {
	Segments  int
	Bytes     int64
	LogStart  types.Offset
	Producers int // producers expired
	Left      int // expired segments that OneSegment has left
}

// EnforceRetention (W) removes whole segments, oldest first, as Kafka does:
// those that end at or below the log start in any case, and with
// cleanup.policy=delete those that are too old or beyond retention.bytes. It
// stops at the first segment that stays and at the high watermark. The active
// segment goes too, replaced by an empty one. Expired producers are forgotten.
func (l *Log) EnforceRetention(now types.Millis) (RetentionResult, error) {
	return l.EnforceLimits(now, Limits{Age: true, Size: true})
}

// Limits says what may expire.
type Limits struct {
	// Age and Size let retention.ms and retention.bytes raise the log start.
	Age, Size bool
	// KeepFrom, if positive, is the offset from which they remove no record.
	KeepFrom types.Offset
	// Pause applies to records and idempotent producers, and TxnPause to transactional producers.
	Pause, TxnPause Pause
	// OneSegment removes only the oldest of the expired segments.
	OneSegment bool
}

// EnforceLimits (W) is EnforceRetention with only some of the limits in force.
func (l *Log) EnforceLimits(now types.Millis, limits Limits) (RetentionResult, error) {
	res, err := l.removeExpired(now, limits)
	if err != nil || l.cfg.ProducerIDExpirationMs <= 0 {
		return res, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	res.Producers = l.producers.Expire(func(lastWrite types.Millis, transactional bool) bool {
		pause := limits.Pause
		if transactional {
			pause = limits.TxnPause
		}
		if l.o.Rules.IgnorePauses {
			pause = Pause{}
		}
		return pause.age(lastWrite, now) >= l.cfg.ProducerIDExpirationMs
	})
	return res, nil
}

func (l *Log) removeExpired(now types.Millis, limits Limits) (RetentionResult, error) {
	if err := l.usable(); err != nil {
		return RetentionResult{}, err
	}
	var res RetentionResult
	n, start := l.expired(now, limits)
	if limits.OneSegment && n > 1 {
		res.Left = n - 1
		n, start = 1, max(l.marks.start, l.segs[1].base)
	}
	if n > 0 {
		bytes := l.size
		if err := l.removeHead(n, start); err != nil {
			return res, err
		}
		res.Segments, res.Bytes = n, bytes-l.size
		l.log.Debug("segments removed by retention", "partition", l.o.TopicPartition.String(), "segments", n, "bytes", res.Bytes, "log_start", int64(l.marks.start))
	}
	res.LogStart = l.marks.start
	return res, nil
}

// RemoveDeletedSegment (W) removes the oldest segment if it lies wholly below the log start, even if it is
// the active one. It returns how many such segments are left.
func (l *Log) RemoveDeletedSegment() (left int, err error) {
	if l.marks.start == l.marks.end && l.segs[len(l.segs)-1].size > 0 {
		if err := l.Roll(); err != nil {
			return 0, err
		}
	}
	r, err := l.removeExpired(l.now(), Limits{OneSegment: true})
	return r.Left, err
}

// expired counts the segments that go from the front, and gives the log start afterwards.
func (l *Log) expired(now types.Millis, limits Limits) (n int, start types.Offset) {
	excess := int64(-1)
	if l.cfg.Delete && l.cfg.RetentionBytes >= 0 {
		excess = l.size - l.cfg.RetentionBytes
	}
	start = l.marks.start
	for i, s := range l.segs {
		last := i == len(l.segs)-1
		end := s.next
		if !last {
			end = l.segs[i+1].base
		}
		if s.size == 0 && last {
			break
		}
		byStart := !last && end <= l.marks.start
		deleted := end <= l.marks.start
		if !deleted && limits.KeepFrom > 0 && end > limits.KeepFrom {
			break
		}
		bySize := (limits.Size || deleted) && excess >= s.size && l.cfg.RetentionBytes >= 0
		byAge := (limits.Age || deleted) && l.cfg.Delete && l.cfg.RetentionMs >= 0 && l.tooOld(s, now, limits.Pause)
		if !(byStart || bySize && l.cfg.Delete || byAge) || end > l.marks.high && !l.o.Rules.RetainAboveMark {
			break
		}
		excess -= s.size
		n++
		start = max(start, end)
	}
	return n, start
}

// tooOld judges a segment by its newest record, or by the file's last change if no record
// has a timestamp. A record from the future keeps its segment, as in Kafka.
func (l *Log) tooOld(s *segment, now types.Millis, pause Pause) bool {
	newest := s.maxTs
	if newest < 0 {
		newest = l.lastModified(s)
	}
	return pause.age(newest, now) > l.cfg.RetentionMs
}

// removeHead takes the first n segments out of the log. Their files are
// renamed to .deleted at once and removed; readers keep what they have opened.
func (l *Log) removeHead(n int, start types.Offset) error {
	if n == len(l.segs) {
		if err := l.roll(l.marks.end); err != nil {
			return err
		}
	}
	if l.marks.recovery <= l.segs[n].base {
		l.headUnsynced = true // the name of the new first segment must be durable before an old one is removed
	}
	if start > l.marks.start {
		if err := l.raise(start); err != nil {
			return err
		}
	}
	l.archive(n)
	l.mu.Lock()
	gone := l.segs[:n:n]
	l.segs = append([]*segment(nil), l.segs[n:]...)
	for _, s := range gone {
		s.retired.Store(true)
		l.size -= s.size
	}
	first := l.segs[0].base
	l.mu.Unlock()
	l.untouched = false
	// The lowest first, each on the disk before the next: removals that are not
	// synced may survive a loss of power in any order, and leave a hole.
	for _, s := range gone {
		if l.headUnsynced {
			if err := l.fs.SyncDir(l.dir); err != nil {
				return l.fail("sync directory", err)
			}
		}
		l.headUnsynced = true
		if err := removeFiles(l.fs, l.dir, s.base); err != nil {
			return l.fail("remove segment", err)
		}
		s.release()
	}
	l.folderChanged = true
	if err := l.pruneDamage(); err != nil {
		return l.refuse("remove damaged batches", err)
	}
	return l.removeSnapshotsBelow(first)
}

// removeSnapshotsBelow removes the snapshots of segments that are gone.
func (l *Log) removeSnapshotsBelow(o types.Offset) error {
	snaps, err := l.snapshots()
	if err != nil {
		return l.fail("list snapshots", err)
	}
	for _, at := range snaps {
		if at < o {
			if err := vfs.RemoveIfThere(l.fs, join(l.dir, FileName(at, snapshotSuffix))); err != nil {
				return l.fail("remove snapshot", err)
			}
		}
	}
	return nil
}
