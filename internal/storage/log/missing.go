package log

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"

	"tidemark/internal/storage/vfs"
)

// FileCheck finds the segments of an open log that a cleanup job or an operator has deleted. Their offsets count as
// damaged until a Refill has written them again. A file that is still open may be the last copy: readers continue
// to use it, and the Refill takes the batches from it.
type FileCheck struct{ Log *Log }

// Unreadable (R) is the log's Damage without the deleted segments whose files are still open.
func (c FileCheck) Unreadable() []OffsetRange { return aboveStart(c.Log, c.Log.unreadable.Load()) }

// MayMissFiles (R) lists the directory, and reports whether RecordMissing may have anything to do.
// It can be wrong about a segment that the owner is replacing or removing.
func (c FileCheck) MayMissFiles() bool {
	l := c.Log
	l.mu.Lock()
	segs := slices.Clone(l.segs)
	l.mu.Unlock()
	names, err := l.fs.List(l.dir)
	if err == nil && !slices.ContainsFunc(segs, func(s *segment) bool { return !s.isListed(names, logSuffix) }) {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	return !l.closed // Delete closes the log before it renames the directory
}

func (s *segment) isListed(sorted []string, suffix string) bool {
	_, found := slices.BinarySearch(sorted, FileName(s.base, suffix))
	return found
}

// isGone reports whether the segment's file has no name, and is not open either.
func (s *segment) isGone() bool {
	f, err := s.data.get(s, logSuffix)
	if err == nil {
		_, err = f.Size() // its descriptor may have been evicted
	}
	return errors.Is(err, fs.ErrNotExist)
}

// RecordMissing (W) adds the segments whose files have been deleted to Damage, and returns their offsets.
// Only the owner renames and removes segments, so it cannot mistake one of its own changes for a deletion.
func (c FileCheck) RecordMissing() (missing []OffsetRange, err error) {
	l := c.Log
	if err := l.usable(); err != nil {
		return nil, err
	}
	names, err := c.listOrRecreate()
	if err != nil {
		return nil, err
	}
	var unrecorded []OffsetRange
	for i, s := range l.segs {
		if s.isListed(names, logSuffix) {
			continue
		}
		r := c.offsetsOf(i)
		if r.To > max(r.From, l.marks.start) && s.size > 0 {
			missing = append(missing, OffsetRange{max(r.From, l.marks.start), r.To})
		}
		_, hasMark := slices.BinarySearch(names, r.fileName(damagedSuffix))
		known := l.damage.Load() // an attempt that failed may have written the mark without loading it
		isLoaded := known != nil && slices.ContainsFunc(*known, func(k OffsetRange) bool { return k.contains(r) })
		if hasMark && isLoaded && s.sealed {
			continue
		}
		unrecorded = append(unrecorded, r)
		if err := c.keepServing(s, r, names); err != nil {
			return missing, err
		}
	}
	if unrecorded == nil {
		return missing, nil
	}
	l.untouched = false
	if err := c.recordDeleted(unrecorded, names); err != nil {
		return missing, err
	}
	if l.o.OnMissing != nil {
		l.o.OnMissing()
	}
	if active := l.active(); !active.isListed(names, logSuffix) {
		return missing, l.Roll() // new records need a file that has a name
	}
	return missing, nil
}

// offsetsOf returns the offsets from segment i to the next. An empty segment has none.
func (c FileCheck) offsetsOf(i int) OffsetRange {
	l := c.Log
	switch s := l.segs[i]; {
	case s.size == 0:
		return OffsetRange{s.base, s.base}
	case s == l.active():
		return OffsetRange{s.base, s.next}
	default:
		return OffsetRange{s.base, l.segs[i+1].base}
	}
}

// listOrRecreate lists the log's directory, or creates it again. It does not create a log directory,
// which the node would not recognize as its own.
func (c FileCheck) listOrRecreate() ([]string, error) {
	l := c.Log
	names, err := l.fs.List(l.dir)
	if !errors.Is(err, fs.ErrNotExist) {
		return names, err
	}
	if _, err := l.fs.Stat(path.Dir(l.dir)); err != nil {
		return nil, err
	}
	if err := l.fs.MkdirAll(l.dir); err != nil {
		return nil, err
	}
	return nil, l.fs.SyncDir(path.Dir(l.dir))
}

// keepServing keeps a segment whose file has been deleted in use, if it is empty or still open.
func (c FileCheck) keepServing(s *segment, r OffsetRange, names []string) error {
	l := c.Log
	if s.size == 0 {
		return l.reopenForWriting(s)
	}
	if s.isGone() {
		return nil
	}
	if !l.isKnownDamage(r) && !slices.Contains(l.stillOpen, r) {
		l.stillOpen = append(l.stillOpen, r)
	}
	if !s.isListed(names, indexSuffix) || !s.isListed(names, timeSuffix) {
		c.forgetIndexes(s)
	}
	if len(s.aborted) > 0 && !s.isListed(names, txnSuffix) { // a truncation needs it
		return vfs.WriteAtomic(l.fs, s.path(txnSuffix), encodeAborted(nil, s.aborted))
	}
	return nil
}

// forgetIndexes has reads search a segment from its beginning.
func (c FileCheck) forgetIndexes(s *segment) {
	l := c.Log
	l.mu.Lock()
	defer l.mu.Unlock()
	s.entries, s.stamps = index[indexEntry]{}, index[timeEntry]{}
	for _, handle := range []*lazyFile{&s.index, &s.times} {
		old := handle.p.Swap(nil)
		if old != nil {
			s.stale = append(s.stale, *old)
		}
	}
}

// recordDeleted durably marks ranges as damaged, and writes the log's other files if they have been deleted too.
func (c FileCheck) recordDeleted(ranges []OffsetRange, names []string) error {
	l := c.Log
	files := map[string][]byte{}
	if known := l.unreadable.Load(); known != nil {
		ranges = append(ranges, *known...)
	}
	for _, r := range ranges {
		if r.To > max(r.From, l.marks.start) {
			files[r.fileName(damagedSuffix)] = nil
		}
	}
	if !l.o.TopicID.IsZero() {
		files[PartitionMetadataFile] = FormatPartitionMetadata(l.o.TopicID)
	}
	if l.Unchecked() {
		files[UncheckedFile] = nil
	}
	if used := l.compactedBy.Load(); used != nil {
		files[CompactedByFile] = fmt.Appendf(nil, compactedByFormat, used.MinLagMs, used.DeleteRetentionMs)
	}
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if _, exists := slices.BinarySearch(names, name); exists {
			continue
		}
		if err := vfs.WriteAtomic(l.fs, join(l.dir, name), files[name]); err != nil {
			return err
		}
	}
	if l.timelines != nil {
		if err := l.o.Journal.Write(l.fs, l.dir, TimelineFile, l.timelines); err != nil {
			return err
		}
	}
	return errors.Join(l.writeHistory(l.history), l.reloadDamage())
}

// keepDamagedHead puts an empty segment in the place of first ones that were deleted and not refilled.
// The log start would otherwise pass them, and the other replicas would follow it.
func (p *opening) keepDamagedHead() error {
	l := p.l
	known, first := l.damage.Load(), l.segs[0].base
	if known == nil || first <= l.o.LogStart {
		return nil
	}
	i := slices.IndexFunc(*known, func(r OffsetRange) bool { return r.From < first && first <= r.To })
	if i < 0 {
		return nil
	}
	s, err := l.createSegment((*known)[i].From)
	if err != nil {
		return err
	}
	l.segs = slices.Insert(l.segs, 0, s)
	return l.fs.SyncDir(l.dir)
}
