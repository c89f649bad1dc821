package log

import (
	"errors"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/vfs"
)

// UncheckedFile is an empty file in the directory of a log that may have missed a tombstone
// or a transaction marker (R31).
const UncheckedFile = "unchecked-gaps"

// ErrCheckOvertaken means that the log was truncated, or copied another gap, while it was
// being compared or repaired. Nothing has changed, and the work can be started again.
var ErrCheckOvertaken = errors.New("the log changed during the comparison")

// Unchecked (R) reports whether the log has copied a compaction gap and has not been compared
// with its upstream log since. The gap may have held a tombstone or a marker, so older records
// here may be deleted or aborted ones. An unchecked log is not compacted.
func (l *Log) Unchecked() bool { return l.unchecked.Load() }

// awaitsCheck reports whether compaction must wait for a comparison or a refill.
func (l *Log) awaitsCheck() bool { return l.Damage() != nil || l.Unchecked() }

// NoteGaps (W) must precede AppendAsFollower for the same batches. It marks the log as
// unchecked if they leave out an offset.
//
// trusted says that the batches are one read of a log that is not itself unchecked. Such a
// read is consistent, so its gaps do not matter to an empty log.
func (l *Log) NoteGaps(batches []byte, trusted bool) error {
	if l.cfg.Compact && l.hasGaps(batches, false) { // the upstream's cleaner has compacted this log too
		if err := l.recordCompaction(l.cfg.Compaction()); err != nil {
			return err
		}
	}
	if trusted && l.marks.start == l.marks.end || l.o.Rules.IgnoreGaps || !l.hasGaps(batches, false) {
		return nil
	}
	return l.MarkUnchecked()
}

// hasGaps reports whether appending the batches would leave out an offset. With skipFirst,
// gaps before and within the first batch do not count.
func (l *Log) hasGaps(batches []byte, skipFirst bool) bool {
	next := l.marks.end
	for it := batch.Iterate(batches); it.Next(); skipFirst = false {
		h := &it.Header
		if !skipFirst && (h.BaseOffset > next || h.RecordsCount <= h.LastOffsetDelta) {
			return true
		}
		next = h.NextOffset()
	}
	return false
}

// MarkUnchecked (W) durably marks the log as unchecked, and voids any Check under way.
func (l *Log) MarkUnchecked() error {
	if err := l.usable(); err != nil {
		return err
	}
	l.gaps++
	if l.Unchecked() && !l.markPending {
		return nil
	}
	if err := writeFile(l.fs, join(l.dir, UncheckedFile), nil); err != nil {
		return l.refuse("write "+UncheckedFile, err)
	}
	if err := l.fs.SyncDir(l.dir); err != nil {
		return l.fail("write "+UncheckedFile, err)
	}
	l.markPending = false
	l.unchecked.Store(true)
	return nil
}

// Check is the state of a log when a comparison began. It covers the offsets below End.
type Check struct {
	End        types.Offset
	cuts, gaps int
}

// BeginCheck (W) captures the log's state. Reads of the upstream log must begin after it.
func (l *Log) BeginCheck() Check { return Check{End: l.marks.end, cuts: l.cuts, gaps: l.gaps} }

// Overtakes (W) reports whether the log was truncated or has copied a gap since c began.
func (l *Log) Overtakes(c Check) bool { return c.cuts != l.cuts || c.gaps != l.gaps }

// MarkChecked (W) removes the mark, unless the check was overtaken.
func (l *Log) MarkChecked(c Check) error {
	if err := l.usable(); err != nil || !l.Unchecked() {
		return err
	}
	if l.Overtakes(c) {
		return ErrCheckOvertaken
	}
	// The removal need not be durable: a mark that comes back only causes another comparison.
	if err := vfs.RemoveIfThere(l.fs, join(l.dir, UncheckedFile)); err != nil {
		return l.refuse("remove "+UncheckedFile, err)
	}
	l.unchecked.Store(false)
	return nil
}
