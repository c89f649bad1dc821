package log

import (
	"errors"
	"fmt"
	"slices"

	"tidemark/internal/core/txn"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/vfs"
)

// recoverSegments brings every segment to the state that its bytes allow.
//
// After a clean shutdown only the tail of the last segment is walked, because
// a trimmed length may not have reached the disk (KAFKA-21000). Otherwise the log
// is read once, from the last snapshot at or below the recovery point.
func (p *opening) recoverSegments() error {
	l := p.l
	last := len(l.segs) - 1
	first := last
	if !p.r.Clean {
		// A segment that ends at the recovery point may have been sealed, its
		// indexes written, after the flush that made it so.
		for first > 0 && l.segs[first].base >= l.o.RecoveryPoint {
			first--
		}
	}
	p.checkFrom = l.segs[first].base
	for i, s := range l.segs[:first] {
		if err := p.loadSealed(s, l.segs[i+1].base); err != nil {
			return err
		}
	}
	if err := p.recordMissing(); err != nil {
		return err
	}
	if p.r.Clean {
		ok, err := p.loadActive(l.segs[last])
		if ok || err != nil {
			return err
		}
		p.r.Clean = false
	}
	if err := p.resume(first); err != nil {
		return err
	}
	for i := first; i < len(l.segs); i++ {
		s := l.segs[i]
		known := len(s.aborted)
		if err := p.check(i); err != nil {
			return err
		}
		if err := l.trimIndexes(s, len(s.aborted)-known); err != nil {
			return err
		}
		if err := p.settleSegment(i); err != nil {
			return err
		}
	}
	return nil
}

// errGap ends the log at a segment that begins above the end of the one before.
var errGap = errors.New("records between two segments are missing")

// check reads and indexes the rest of segment i. It salvages a damaged segment. At a torn
// write the log ends: the later segments go, and then the file's tail, so that a power loss leaves no hole.
func (p *opening) check(i int) error {
	l := p.l
	s := l.segs[i]
	f, err := l.fs.OpenReadWrite(s.path(logSuffix))
	if err != nil {
		return err
	}
	s.data.replace(f)
	size, err := f.Size()
	if err != nil {
		return err
	}
	reason, err := p.scan(s, f, size)
	if err != nil {
		return err
	}
	if reason == nil {
		size = s.size
		reason, err = p.checkBorder(i, f)
	}
	if reason == nil || err != nil {
		return err
	}
	if err := p.salvageAt(i, p.beforeLast, reason); err != nil {
		return err
	}
	if err := p.keepTail(i, f, size); err != nil {
		return err
	}
	p.cutBecause(s, reason, size-s.size)
	mark := truncationMark{l.fs, l.dir}
	if err := mark.set(); err != nil {
		return err
	}
	if err := p.dropFrom(i + 1); err != nil {
		return err
	}
	f, err = l.shorten(s, f, s.size)
	s.data.set(f)
	if err != nil {
		return err
	}
	return mark.clear()
}

// checkBorder returns the reason why the next segment does not continue segment i, if there is one.
func (p *opening) checkBorder(i int, f vfs.File) (reason, err error) {
	l, s := p.l, p.l.segs[i]
	if s == l.active() {
		return nil, nil
	}
	next := l.segs[i+1].base
	if s.next > next {
		return fmt.Errorf("%w: segment %d begins below %d", ErrOffsetFell, next, s.next), nil
	}
	// Tidemark begins a segment at the log end, and compacts only what the checkpointed recovery point
	// covers, so a gap above that is lost data (KAFKA-3968). Kafka begins a segment at the next batch.
	if s.next == next || next <= l.o.RecoveryPoint || l.o.ForeignFolder && l.cfg.Compact {
		return nil, nil
	}
	damaged, err := p.isOldGap(i, f, OffsetRange{s.next, next})
	if damaged || err != nil {
		return nil, err
	}
	return fmt.Errorf("%w: %d to %d", errGap, s.next, next), nil
}

// cutBecause notes where and why the log ends early.
func (p *opening) cutBecause(s *segment, reason error, bytes int64) {
	p.r.TruncatedBytes += bytes
	p.r.TruncatedAt = s.next
	p.r.TruncatedBecause = fmt.Sprintf("%s at byte %d: %v", FileName(s.base, logSuffix), s.size, reason)
	p.l.log.Warn("log truncated during recovery", "partition", p.l.o.TopicPartition.String(), "log_end", int64(s.next), "why", p.r.TruncatedBecause, "bytes", bytes)
}

// scan walks one segment's bytes from s.size on and takes note of each batch.
// reason says why the batch at s.size is none; nil at the end of the file.
func (p *opening) scan(s *segment, f vfs.File, size int64) (reason, err error) {
	var raw []byte
	p.beforeLast = p.cursorIn(s)
	w := walk(f, s.size, size)
	defer w.done()
	for w.next() && !s.excludes(w.h.LastOffset()) {
		p.leaveDeleted(s, &w.h)
		if err := p.plausible(s, &w.h); err != nil {
			return err, nil
		}
		raw, err = w.raw(raw)
		if err != nil {
			return nil, err
		}
		if err := batch.VerifyCRC(raw); err != nil {
			return err, nil
		}
		p.r.BatchesChecked++
		p.r.BytesChecked += int64(len(raw))
		p.r.ProducersReplayed++
		p.l.schedule.sinceAny += int64(len(raw))
		a, aborted := noteProducer(p.producers, &w.h, raw)
		if aborted {
			s.aborted = append(s.aborted, a)
		}
		p.beforeLast = p.cursorIn(s)
		p.imply(&w.h, s.next)
		s.noteBatch(&w.h, w.at, p.l.cfg.IndexIntervalBytes)
	}
	if isReadError(w.err) {
		return nil, w.err
	}
	return w.err, nil
}

// cursorIn returns the place that the check of a segment has reached.
func (p *opening) cursorIn(s *segment) cursor {
	c := cursor{s.size, s.next, types.NoLeaderEpoch}
	if n := len(p.implied); n > 0 {
		c.epoch = p.implied[n-1].epoch
	}
	return c
}

// imply takes note of where an epoch begins (R4), seen from the batches.
func (p *opening) imply(h *batch.Header, logEnd types.Offset) {
	if n := len(p.implied); n == 0 || p.implied[n-1].epoch != h.PartitionLeaderEpoch {
		p.implied = append(p.implied, epochStep{h.PartitionLeaderEpoch, logEnd})
	}
}

// leaveDeleted forgets the epochs of batches that lie wholly below the log start, at
// the first batch above them that is of an older epoch. This product doesn't write such
// a log (Log.leaveDeleted, cutAll). Kafka does: cut down to its log start, a log keeps
// deleted records in their segment, and what is written then may come from an unclean
// election's leader.
func (p *opening) leaveDeleted(s *segment, h *batch.Header) {
	start, n := p.l.o.LogStart, len(p.implied)
	if n > 0 && s.next <= start && start <= h.BaseOffset && h.PartitionLeaderEpoch < p.implied[n-1].epoch {
		p.implied = p.implied[:0]
	}
}

// plausible checks what R2 asks of a batch in its place.
//
// Invariant I-26: in the log, offsets rise from batch to batch and epochs never fall.
func (p *opening) plausible(s *segment, h *batch.Header) error {
	if h.BaseOffset < s.next {
		return fmt.Errorf("%w: %d after %d", ErrOffsetFell, h.BaseOffset, s.next)
	}
	if p.isRaised(s, h) {
		return fmt.Errorf("%w: %d after %d", errMisplaced, h.BaseOffset, s.next)
	}
	if _, ok := relative(h.LastOffset(), s.base); !ok {
		return fmt.Errorf("%w: %d in segment %d", ErrSegmentRange, h.LastOffset(), s.base)
	}
	if n := len(p.implied); n > 0 && h.PartitionLeaderEpoch < p.implied[n-1].epoch {
		return fmt.Errorf("%w: %d after %d", ErrEpochFell, h.PartitionLeaderEpoch, p.implied[n-1].epoch)
	}
	return nil
}

// isRaised reports whether damage has raised the base offset of the last synced batch, which no later batch
// may be there to show: it follows a gap, and without the gap it would end at the recovery point.
func (p *opening) isRaised(s *segment, h *batch.Header) bool {
	l := p.l
	if l.cfg.Compact || l.o.ForeignFolder || h.BaseOffset <= s.next {
		return false
	}
	return s.next+h.NextOffset()-h.BaseOffset == l.o.RecoveryPoint
}

// dropFrom removes the segments from number i on, the last one first and each on
// the disk before the next, so that a crash in between leaves no hole.
func (p *opening) dropFrom(i int) error {
	l := p.l
	gone := l.segs[i:]
	if len(gone) == 0 {
		return nil
	}
	for _, s := range gone {
		if info, err := l.fs.Stat(s.path(logSuffix)); err == nil {
			p.r.TruncatedBytes += info.Size
		}
	}
	p.r.SegmentsRemoved += len(gone)
	for n := len(gone) - 1; n >= 0; n-- {
		if err := errors.Join(l.removeSegmentFiles(gone[n:n+1]), l.fs.SyncDir(l.dir)); err != nil {
			return err
		}
	}
	l.segs = l.segs[:i]
	return nil
}

// removeSegmentFiles removes segments, the last one first, and of each the data last.
func (l *Log) removeSegmentFiles(gone []*segment) error {
	for i := len(gone) - 1; i >= 0; i-- {
		gone[i].retired.Store(true)
		if err := removeFiles(l.fs, l.dir, gone[i].base); err != nil {
			return err
		}
		gone[i].release()
	}
	l.folderChanged = true
	return nil
}

func removeFiles(fsys vfs.FS, dir string, base types.Offset) error {
	for _, suffix := range segmentSuffixes {
		if err := vfs.RemoveIfThere(fsys, join(dir, FileName(base, suffix))); err != nil {
			return err
		}
	}
	return nil
}

// settleSegment leaves a checked segment as a roll would, unless it is the active one.
func (p *opening) settleSegment(i int) error {
	l, s := p.l, p.l.segs[i]
	s.unsynced = true // a killed process may have written its indexes
	if s == l.active() {
		s.created = l.now()
		return nil
	}
	s.stamp()
	if err := s.writeIndexes(); err != nil {
		return err
	}
	s.seal()
	s.closeFiles() // reopened for reading when needed
	l.schedule.sinceAny = 0
	end := l.segs[i+1].base
	if end == p.checkFrom {
		return nil
	}
	p.r.IndexesRebuilt++
	if end <= l.o.RecoveryPoint {
		if err := errors.Join(s.syncIndexes(), l.fs.SyncDir(l.dir)); err != nil {
			return err
		}
	}
	return l.writeSnapshot(p.producers, end)
}

// loadSealed takes a segment that was synced: its data is trusted, its indexes
// are if they look whole, and are rebuilt if not.
func (p *opening) loadSealed(s *segment, next types.Offset) error {
	info, err := p.l.fs.Stat(s.path(logSuffix))
	if err != nil {
		return err
	}
	s.size, s.next = info.Size, next
	if s.size == 0 {
		p.miss(s.base, next)
	}
	ok, err := s.attachIndexes()
	ok = ok && !slices.Contains(p.suspects, s.base)
	if err != nil {
		return err
	}
	if ok {
		if err := s.findLimit(); err != nil {
			return err
		}
		s.aborted, err = txnSumKeeper{p.l}.loadAborted(s, next)
		var corrupt *CorruptError
		if !errors.As(err, &corrupt) {
			return err
		}
	}
	return p.rebuildSealed(s, next)
}

// miss tells of offsets inside the log that no batch has: files were damaged or
// removed behind the log's back. Nothing else would: readers go on behind them.
func (p *opening) miss(from, to types.Offset) {
	l := p.l
	from = max(from, l.o.LogStart)
	if from >= to || l.cfg.Compact || l.o.ForeignFolder || l.isKnownDamage(OffsetRange{from, to}) {
		return
	}
	p.r.Missing = append(p.r.Missing, OffsetRange{from, to})
	l.log.Error("records are missing inside the log, whose files were damaged or removed", "partition", l.o.TopicPartition.String(), "from", int64(from), "to", int64(to))
}

// rebuildSealed makes a sealed segment's indexes anew. Zeros behind the data,
// from a preallocated file, are cut off.
func (p *opening) rebuildSealed(s *segment, next types.Offset) error {
	l := p.l
	f, err := l.fs.OpenReadWrite(s.path(logSuffix))
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()
	size, err := f.Size()
	if err != nil {
		return err
	}
	s.forget()
	w := walk(f, 0, size)
	defer w.done()
	for w.next() && !s.excludes(w.h.LastOffset()) {
		if w.h.BaseOffset < s.next || w.h.NextOffset() > next {
			return &CorruptError{File: f.Name(), Pos: types.Position(w.at), Reason: "a batch's offsets are out of order"}
		}
		s.noteBatch(&w.h, w.at, l.cfg.IndexIntervalBytes)
	}
	if isReadError(w.err) {
		return w.err
	}
	if w.err != nil {
		if zeros, err := onlyZeros(f, s.size, size); err != nil {
			return err
		} else if !zeros {
			return &CorruptError{File: s.path(logSuffix), Pos: types.Position(s.size), Reason: "no batch in a segment that was synced", Err: w.err}
		}
		if f, err = l.shorten(s, f, s.size); err != nil {
			return err
		}
	}
	if s.size > 0 {
		p.miss(s.next, next)
	}
	s.next = next
	if s.aborted, err = l.rebuildAborted(s, f); err != nil {
		return err
	}
	// The next open trusts this index as soon as the other two look whole.
	if len(s.aborted) > 0 {
		err = vfs.WriteAtomic(l.fs, s.path(txnSuffix), encodeAborted(nil, s.aborted))
	} else {
		err = vfs.RemoveIfThere(l.fs, s.path(txnSuffix))
	}
	if err != nil {
		return err
	}
	s.stamp()
	if err := s.writeIndexes(); err != nil {
		return err
	}
	s.seal()
	p.r.IndexesRebuilt++
	if s.limit == 0 {
		p.l.log.Warn("indexes rebuilt", "partition", l.o.TopicPartition.String(), "segment", int64(s.base))
	}
	return errors.Join(s.syncIndexes(), l.fs.SyncDir(l.dir)) // the recovery point covers them already
}

// onlyZeros reports whether [from, to) of f is zeros.
func onlyZeros(f vfs.File, from, to int64) (bool, error) {
	buf := make([]byte, 64<<10)
	for from < to {
		b := buf[:min(int64(len(buf)), to-from)]
		if err := readFull(f, b, from); err != nil {
			return false, &readError{f.Name(), from, err}
		}
		for _, x := range b {
			if x != 0 {
				return false, nil
			}
		}
		from += int64(len(b))
	}
	return true, nil
}

// attachIndexes looks at the index files of a sealed segment: sizes, first and
// last entries. ok is false if they must be rebuilt.
func (s *segment) attachIndexes() (ok bool, err error) {
	if s.size == 0 {
		s.sealed = true
		return true, nil
	}
	size, next := s.size, s.next
	ok, err = s.loadIndexes()
	s.size, s.next = size, next
	if !ok || err != nil {
		return false, err
	}
	e, indexed := s.entries.last()
	if indexed && (e.rel <= 0 || e.pos <= 0 || int64(e.pos) >= size || s.base+types.Offset(e.rel) >= next) {
		return false, nil
	}
	if s.maxTs <= 0 || s.maxTsLast < s.base || s.maxTsLast >= next {
		return false, nil
	}
	s.sealed = true
	return s.maxTsHolds()
}

// maxTsHolds reports whether the batch that the last time index entry names has
// the timestamp it says (KAFKA-10207: a stale one misleads retention).
func (s *segment) maxTsHolds() (bool, error) {
	if s.maxTs < 0 {
		return true, nil
	}
	p := s.look()
	f, err := p.file()
	if err != nil {
		return false, err
	}
	size := s.size
	if s.sealed {
		defer s.closeFiles() // most sealed segments are never read again
	} else if size, err = f.Size(); err != nil {
		return false, err
	}
	pos, err := p.floor(s.maxTsLast)
	if err != nil {
		return false, err
	}
	h, _, ok, err := find(f, pos, size, s.maxTsLast)
	if err == nil {
		err = noteFirst(s, f, size)
	}
	if isReadError(err) {
		return false, err
	}
	return ok && err == nil && h.BaseOffset <= s.maxTsLast && h.MaxTimestamp == s.maxTs, nil
}

// noteFirst reads the first batch's timestamp, on which segment.ms rests.
func noteFirst(s *segment, f vfs.File, size int64) error {
	w := seek(f, 0, size)
	defer w.done()
	if w.next() {
		s.firstTs = w.h.MaxTimestamp
	}
	return w.err
}

// rebuildAborted makes a segment's aborted index anew by replaying producers
// over it, from the snapshot at or below its base.
func (l *Log) rebuildAborted(s *segment, f vfs.File) ([]txn.Aborted, error) {
	state, err := l.producersBelow(s.base)
	if err != nil {
		return nil, err
	}
	from := state.End() // the snapshot may be older
	_, err = l.replayInto(state, s.base, func(*segment, txn.Aborted) {})
	for _, earlier := range l.segs {
		if earlier.next > from && earlier.base < s.base {
			earlier.closeFiles()
		}
	}
	if err != nil {
		return nil, err
	}
	var out []txn.Aborted
	_, err = replay(f, 0, s.size, state, func(a txn.Aborted) { out = append(out, a) })
	return out, err
}
