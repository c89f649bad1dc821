package log

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/vfs"
)

// Bytes that are taken out of a log because of damage stay in its directory, in files named
// <first offset>.<end offset> and one of these suffixes, until the log start passes them.
const (
	// damagedSuffix also records that the log lacks those offsets.
	damagedSuffix = ".damaged"
	// removedSuffix means nothing to the log.
	removedSuffix = ".removed"
)

func (r OffsetRange) fileName(suffix string) string {
	return FileName(r.From, "."+FileName(r.To, suffix))
}

func parseRangeFile(name string) (r OffsetRange, suffix string, ok bool) {
	r.From, suffix, _ = parseFileName(name)
	r.To, suffix, ok = parseFileName(strings.TrimPrefix(suffix, "."))
	return r, suffix, ok && (suffix == damagedSuffix || strings.HasSuffix(suffix, removedSuffix))
}

func (r OffsetRange) contains(other OffsetRange) bool {
	return r.From <= other.From && other.To <= r.To
}

// Damage (R) lists the offsets whose records were destroyed on this disk and have not been copied again.
// The ranges are in order and do not overlap.
func (l *Log) Damage() []OffsetRange { return aboveStart(l, l.damage.Load()) }

func aboveStart(l *Log, stored *[]OffsetRange) []OffsetRange {
	if stored == nil {
		return nil
	}
	var out []OffsetRange
	start := l.View().LogStart
	for _, r := range *stored {
		if r.To > start {
			out = append(out, OffsetRange{max(r.From, start), r.To})
		}
	}
	return out
}

// DamagedOffsets (R) counts the offsets in Damage.
func (l *Log) DamagedOffsets() (n int64) {
	for _, r := range l.Damage() {
		n += int64(r.To - r.From)
	}
	return n
}

// ErrDamaged means that a read has reached records that the disk has destroyed.
var ErrDamaged = errors.New("damaged on this disk; see Damaged records in docs/troubleshooting.md")

// UndamagedEnd (R) lowers the end of a read to the next damaged range, for readers that must not take
// that for a compaction gap. It returns ErrDamaged if the read begins in one.
func (l *Log) UndamagedEnd(from, end types.Offset) (types.Offset, error) {
	for _, r := range aboveStart(l, l.unreadable.Load()) {
		switch {
		case from < r.From:
			return min(end, r.From), nil
		case from < r.To:
			return from, fmt.Errorf("offsets %s are %w", r, ErrDamaged)
		}
	}
	return end, nil
}

// linkDamage gives a fork the damaged ranges of a directory whose segments it shares.
func linkDamage(fsys vfs.FS, from, to string) error {
	names, err := fsys.List(from)
	for _, name := range names {
		if strings.HasSuffix(name, damagedSuffix) && err == nil {
			err = fsys.Link(join(from, name), join(to, name))
		}
	}
	return err
}

func (l *Log) isKnownDamage(r OffsetRange) bool {
	stored := l.unreadable.Load()
	return stored != nil && slices.ContainsFunc(*stored, func(known OffsetRange) bool { return known.contains(r) })
}

// loadDamage takes the damaged ranges from the sorted names of the log's files.
func (l *Log) loadDamage(names []string) {
	var all, unreadable, stillOpen []OffsetRange
	for _, name := range names {
		r, suffix, ok := parseRangeFile(name)
		l.hasRangeFiles = l.hasRangeFiles || ok
		if !ok || suffix != damagedSuffix {
			continue
		}
		all = append(all, r)
		if slices.Contains(l.stillOpen, r) {
			stillOpen = append(stillOpen, r)
		} else {
			unreadable = append(unreadable, r)
		}
	}
	l.stillOpen = stillOpen
	l.unreadable.Store(merged(unreadable))
	l.damage.Store(merged(all))
}

// merged joins the sorted ranges that touch. It returns nil if there are none.
func merged(sorted []OffsetRange) *[]OffsetRange {
	if len(sorted) == 0 {
		return nil
	}
	ranges := []OffsetRange{sorted[0]}
	for _, r := range sorted[1:] {
		if last := &ranges[len(ranges)-1]; r.From <= last.To {
			last.To = max(last.To, r.To)
		} else {
			ranges = append(ranges, r)
		}
	}
	return &ranges
}

// reloadDamage makes changes to the range files durable, and loads them.
func (l *Log) reloadDamage() error {
	names, err := l.fs.List(l.dir)
	if err != nil {
		return err
	}
	l.loadDamage(names)
	return l.fs.SyncDir(l.dir)
}

// saveExtent copies bytes of a segment to a range file. The caller syncs the directory.
func (l *Log) saveExtent(f vfs.File, e extent, suffix string) error {
	if e.From >= e.To {
		suffix = removedSuffix
	}
	name := join(l.dir, e.fileName(suffix))
	if err := vfs.CopySynced(l.fs, name+vfs.TempSuffix, f, e.pos, e.size); err != nil {
		_ = l.fs.Remove(name + vfs.TempSuffix) // Open does it too
		return err
	}
	l.hasRangeFiles = true
	return l.fs.Rename(name+vfs.TempSuffix, name)
}

// pruneDamage removes the range files that the log start has passed or that were copied again,
// and ends the others at the log end.
func (l *Log) pruneDamage(copied ...OffsetRange) error {
	if !l.hasRangeFiles {
		return nil
	}
	names, err := l.fs.List(l.dir)
	if err != nil {
		return err
	}
	for _, name := range names {
		r, suffix, ok := parseRangeFile(name)
		live := OffsetRange{max(r.From, l.marks.start), min(r.To, l.marks.end)}
		isCopied := slices.ContainsFunc(copied, func(c OffsetRange) bool { return c.contains(live) })
		switch {
		case !ok:
		case r.To <= l.marks.start, suffix == damagedSuffix && isCopied:
			err = l.fs.Remove(join(l.dir, name))
		case r.To > l.marks.end && suffix == damagedSuffix && slices.Contains(l.stillOpen, r):
			err = l.fs.Remove(join(l.dir, name)) // the truncation has written what it kept to a new file
		case suffix == damagedSuffix && r.From >= l.marks.end:
			err = l.fs.Rename(join(l.dir, name), join(l.dir, r.fileName(removedSuffix)))
		case suffix == damagedSuffix && r.To > l.marks.end:
			err = l.fs.Rename(join(l.dir, name), join(l.dir, OffsetRange{r.From, l.marks.end}.fileName(suffix)))
		}
		if err != nil {
			return err
		}
	}
	return l.reloadDamage()
}

// Suspect (R) reports that a reader has met a damaged batch at or soon after an offset.
func (l *Log) Suspect(o types.Offset) {
	if l.o.OnSuspect != nil && !l.isKnownDamage(OffsetRange{o, o + 1}) {
		l.o.OnSuspect(o)
	}
}

// badBatch says that the bytes at some position of a segment's file are not a batch.
type badBatch struct {
	file string
	error
}

func (e *badBatch) Unwrap() error { return e.error }

// suspectIfDamaged calls Suspect if an error comes from the bytes of a segment.
func (l *Log) suspectIfDamaged(err error) {
	if base, ok := damagedSegment(err); ok && l.o.OnSuspect != nil {
		l.o.OnSuspect(base)
	}
}

// damagedSegment returns the base offset of the segment whose bytes caused an error.
func damagedSegment(err error) (base types.Offset, ok bool) {
	if err == nil {
		return 0, false
	}
	file := ""
	if bad, ok := errors.AsType[*badBatch](err); ok {
		file = bad.file
	} else if corrupt, ok := errors.AsType[*CorruptError](err); ok {
		file = corrupt.File
	}
	base, suffix, _ := parseFileName(file[strings.LastIndexByte(file, '/')+1:])
	return base, strings.HasPrefix(suffix, logSuffix)
}

// String names the first and the last offset.
func (r OffsetRange) String() string { return fmt.Sprintf("%d to %d", r.From, r.To-1) }

// unbounded is the end of the last segment while the log end is unknown.
const unbounded types.Offset = math.MaxInt64
