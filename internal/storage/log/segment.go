package log

import (
	"sync/atomic"

	"tidemark/internal/base/assert"
	"tidemark/internal/core/txn"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/vfs"
)

// segment is one .log file with its indexes. The last segment of a log is
// active: it is written, and its newest index entries are in memory. All others are
// sealed. Index files are opened when first needed.
//
// Everything below the handles is changed by the owner under Log.mu, and read
// by others under it.
type segment struct {
	fs   vfs.FS
	dir  string
	base types.Offset
	temp string // extra suffix of the names while a compaction writes the segment

	// refs counts the log itself and every reader that holds the files; the
	// last one to let go closes them.
	refs atomic.Int32
	// retired is set before the segment's files are renamed or removed: whoever
	// opened a file by name afterwards may have got another one and asks again.
	retired atomic.Bool
	data    lazyFile // .log; opened for writing while active
	index   lazyFile // .index
	times   lazyFile // .timeindex

	size      int64        // bytes of whole batches
	next      types.Offset // offset after the last batch; base if there is none
	maxTs     types.Millis // largest timestamp, -1 if none
	maxTsLast types.Offset // last offset of the batch that carries it
	firstTs   types.Millis // max timestamp of the first batch, -1 if none: the age for segment.ms
	created   types.Millis
	aborted   []txn.Aborted
	txnSum    txnSum // of aborted, as far as sumAborted has got; only the writer uses it

	sealed    bool
	entries   index[indexEntry]
	stamps    index[timeEntry]
	unindexed int // bytes of data since the last index entry
	// unsynced says that index files were written but not synced.
	unsynced bool
	// unsyncedEntries is set if that includes entries which a recovery from a snapshot could not rebuild.
	unsyncedEntries bool
	stale           []vfs.File // handles replaced while readers may have used them
	// shared: a fork has linked the data file, or is about to (own.go).
	shared bool
	// limit is the offset at which a restored log leaves the file, or 0 (pastfork.go).
	limit types.Offset
}

func newSegment(fsys vfs.FS, dir string, base types.Offset) *segment {
	s := &segment{fs: fsys, dir: dir, base: base, next: base, maxTs: types.NoTimestamp, maxTsLast: base, firstTs: types.NoTimestamp}
	s.refs.Store(1)
	return s
}

func (s *segment) path(suffix string) string { return join(s.dir, FileName(s.base, suffix)+s.temp) }

// acquire takes a hold on the files. The caller holds Log.mu, under which the
// log's own hold can't end.
func (s *segment) acquire() {
	if n := s.refs.Add(1); n <= 1 {
		assert.That(false, "I-23: segment %d was held after its last release", s.base)
	}
}

// release ends a hold; the last one closes the files.
func (s *segment) release() {
	switch n := s.refs.Add(-1); {
	case n == 0:
		s.closeFiles()
	case n < 0:
		assert.That(false, "I-23: segment %d was released %d times too often", s.base, -n)
	}
}

// closeFiles closes what is open. Errors say nothing about written bytes:
// whoever needs those on disk has synced before.
func (s *segment) closeFiles() {
	_ = s.data.drop()
	_ = s.index.drop()
	_ = s.times.drop()
	for _, f := range s.stale {
		_ = f.Close()
	}
	s.stale = nil
}

// noteBatch takes note of a batch that begins at pos, in the order of the log:
// sizes, timestamps, and every interval bytes an index entry.
func (s *segment) noteBatch(h *batch.Header, pos int64, interval int) {
	if h.MaxTimestamp > s.maxTs {
		s.maxTs, s.maxTsLast = h.MaxTimestamp, h.LastOffset()
	}
	if s.firstTs < 0 {
		s.firstTs = h.MaxTimestamp
	}
	if s.unindexed > interval {
		rel, ok := relative(h.LastOffset(), s.base)
		if !ok {
			assert.That(false, "I-24: offset %d doesn't fit segment %d", h.LastOffset(), s.base)
		}
		s.entries.add(indexEntry{rel, int32(pos)})
		s.stamp()
		s.unindexed = 0
	}
	s.unindexed += h.Size()
	s.size = pos + int64(h.Size())
	s.next = h.NextOffset()
}

// stamp adds the largest timestamp so far to the time index unless it's there.
func (s *segment) stamp() {
	if last, ok := s.stamps.last(); s.maxTs < 0 || ok && last.ts >= s.maxTs {
		return
	}
	rel, ok := relative(s.maxTsLast, s.base)
	assert.That(ok, "I-24: offset %d doesn't fit segment %d", s.maxTsLast, s.base)
	s.stamps.add(timeEntry{s.maxTs, rel})
}

// forget empties what noteBatch built, before a rebuild.
func (s *segment) forget() {
	s.size, s.next, s.maxTs, s.maxTsLast, s.firstTs = 0, s.base, types.NoTimestamp, s.base, types.NoTimestamp
	s.entries, s.stamps, s.unindexed = index[indexEntry]{}, index[timeEntry]{}, 0
}

// keepBelow gives s the index entries of from that lie below an offset.
func (s *segment) keepBelow(from *segment, o types.Offset) (err error) {
	// A power loss can leave zeros among the later entries. Only the first time entry can really have offset 0.
	isBelow := func(rel int32) bool { return rel > 0 && s.base+types.Offset(rel) < o }
	s.entries, err = from.entries.prefix(from, func(_ int64, e indexEntry) bool { return isBelow(e.rel) })
	if err != nil {
		return err
	}
	s.stamps, err = from.stamps.prefix(from, func(i int64, e timeEntry) bool {
		return isBelow(e.rel) || i == 0 && e.rel == 0 && o > s.base
	})
	s.takeMaxTimestamp()
	return err
}

// takeMaxTimestamp sets the segment's largest timestamp from its time index.
func (s *segment) takeMaxTimestamp() {
	s.maxTs, s.maxTsLast = types.NoTimestamp, s.base
	if last, ok := s.stamps.last(); ok {
		s.maxTs, s.maxTsLast = last.ts, s.base+types.Offset(last.rel)
	}
}

// storedIndexes appends the pending entries to both index files without a sync, and returns the new indexes.
func (s *segment) storedIndexes() (entries index[indexEntry], stamps index[timeEntry], err error) {
	s.unsyncedEntries = s.unsyncedEntries || s.entries.pending > 0
	stamps, err = s.stamps.store(s)
	if err == nil {
		entries, err = s.entries.store(s)
	}
	return entries, stamps, err
}

// writeIndexes stores the indexes of a segment that has no readers.
func (s *segment) writeIndexes() (err error) {
	s.entries, s.stamps, err = s.storedIndexes()
	return err
}

// syncIndexes syncs the index files that exist.
func (s *segment) syncIndexes() error {
	for _, suffix := range segmentSuffixes[:3] {
		if err := vfs.IgnoreAbsent(vfs.SyncFile(s.fs, s.path(suffix))); err != nil {
			return err
		}
	}
	return nil
}

// writeFile replaces a file's content without a sync. On failure nothing
// useful may be left; the content can be made again from the data. A file that has
// another name, in a fork, keeps its content there.
func writeFile(fsys vfs.FS, name string, b []byte) error {
	if err := vfs.UnlinkShared(fsys, name); err != nil {
		return err
	}
	f, err := fsys.Create(name)
	if err != nil {
		return err
	}
	if len(b) > 0 {
		if _, err := f.WriteAt(b, 0); err != nil {
			_ = f.Close()
			_ = fsys.Remove(name) // make room again; a half index is worth nothing
			return err
		}
	}
	return f.Close()
}

// seal makes the segment read-only in memory: its indexes are files now. The
// caller has written them and holds Log.mu.
func (s *segment) seal() {
	s.entries.recent, s.stamps.recent, s.sealed, s.unsynced = nil, nil, true, true
}

// pin is what a reader needs of a segment, copied under Log.mu with a hold on
// the files.
type pin struct {
	seg       *segment
	size      int64
	next      types.Offset
	entries   index[indexEntry]
	stamps    index[timeEntry]
	maxTs     types.Millis
	maxTsLast types.Offset
	cuts      int // Log.cuts when the pin was taken
}

// look is a pin without a hold, for the owner.
func (s *segment) look() pin {
	return pin{s, s.size, s.next, s.entries, s.stamps, s.maxTs, s.maxTsLast, 0}
}

func (p *pin) file() (vfs.File, error) { return p.seg.data.get(p.seg, logSuffix) }

// floor gives a position at or before the batch that holds o.
func (p *pin) floor(o types.Offset) (int64, error) {
	rel := int64(o - p.seg.base)
	e, _, err := p.entries.search(p.seg, func(_ int64, e indexEntry) bool { return int64(e.rel) <= rel })
	if e.pos < 0 || p.size > 0 && int64(e.pos) >= p.size {
		return 0, &badBatch{p.seg.path(logSuffix), errMisplaced}
	}
	return int64(e.pos), err
}

// floorByPos returns the beginning of a batch at or before the position, and its offset in the index.
func (p *pin) floorByPos(pos int64) (int64, types.Offset, error) {
	e, _, err := p.entries.search(p.seg, func(_ int64, e indexEntry) bool { return int64(e.pos) <= pos })
	return int64(e.pos), p.seg.base + types.Offset(e.rel), err
}

// floorTime gives an offset at or before the first record at or after ts.
func (p *pin) floorTime(ts types.Millis) (types.Offset, error) {
	e, _, err := p.stamps.search(p.seg, func(_ int64, e timeEntry) bool { return e.ts <= ts })
	return p.seg.base + types.Offset(e.rel), err
}
