package log

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"io"
	"math"
	"math/bits"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"tidemark/internal/core/epoch"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/vfs"
)

// A recovery meets two kinds of bad bytes. Writes that a power loss has torn end the log, because what
// follows them was not durable either. Damage to durable data costs only the batches that it has hit.

// errSalvaged makes Open begin again, after damaged bytes were taken out of a segment.
var errSalvaged = errors.New("a damaged segment was rewritten")

const (
	// WriteBackAge is an age at which the operating system has written a file even without a sync.
	WriteBackAge = 5 * time.Minute
	sectorSize   = 512
)

// committedEnd is how far the checkpoints say that the log has reached.
func (p *opening) committedEnd() types.Offset { return max(p.l.o.RecoveryPoint, p.l.o.HighWatermark) }

// salvageAfter turns an error that a damaged segment has caused into errSalvaged, if it can.
func (p *opening) salvageAfter(cause error) error {
	base, ok := damagedSegment(cause)
	i := slices.IndexFunc(p.l.segs, func(s *segment) bool { return s.base == base })
	if !ok || i < 0 {
		return cause
	}
	if err := p.salvageAt(i, cursor{0, base, types.NoLeaderEpoch}, cause); err != nil {
		return err
	}
	if _, isBadBatch := errors.AsType[*badBatch](cause); !isBadBatch || p.reindexed[base] {
		return cause
	}
	p.reindexed[base] = true // the batches are intact, so the index has led to the wrong place
	return cmp.Or(vfs.RemoveIfThere(p.l.fs, p.l.segs[i].path(indexSuffix)), errSalvaged)
}

// salvageKnown takes out the damaged batches that were found while the log was open, and never refilled.
func (p *opening) salvageKnown() error {
	known := p.l.damage.Load()
	if known == nil {
		return nil
	}
	for i, s := range p.l.segs {
		end := unbounded
		if i+1 < len(p.l.segs) {
			end = p.l.segs[i+1].base
		}
		if !slices.ContainsFunc(*known, func(r OffsetRange) bool { return r.From < end && r.To > s.base }) {
			continue
		}
		if err := p.salvage(i, cursor{0, s.base, types.NoLeaderEpoch}); err != nil {
			return err
		}
	}
	return nil
}

// salvageAt is salvage for a fault that showed in segment i. An epoch that falls there may be the fault of the
// last batch before that segment.
func (p *opening) salvageAt(i int, from cursor, fault error) error {
	epochFell := errors.Is(fault, ErrEpochFell) || errors.Is(fault, epoch.ErrEpochFalls)
	if epochFell && i > 0 && from.pos == 0 {
		if err := p.salvage(i-1, cursor{0, p.l.segs[i-1].base, types.NoLeaderEpoch}); err != nil {
			return err
		}
	}
	return p.salvage(i, from)
}

// repairRaisedEpoch gives the log's last batch the checkpoint's leader epoch and returns errSalvaged, if damage has raised
// its own. No checksum covers that field and no later batch contradicts it, but the checkpoint is synced before the batch is.
func (p *opening) repairRaisedEpoch(checkpoint *epoch.History) error {
	l := p.l
	isSynced := l.o.CleanShutdown || l.marks.end <= l.o.RecoveryPoint
	if !isSynced || l.o.ForeignFolder {
		return nil
	}
	last, found, err := l.batchBefore(l.marks.end)
	if !found || err != nil {
		return err
	}
	raised, err := p.hasRaisedEpoch(&last, checkpoint)
	if !raised || err != nil {
		return err
	}
	s := l.segs[l.segmentAt(last.BaseOffset)]
	f, err := l.fs.Open(s.path(logSuffix))
	if err != nil {
		return err
	}
	defer f.Close()
	size := int64(last.Size())
	e := extent{OffsetRange{last.BaseOffset, last.NextOffset()}, s.size - size, size}
	raw := make([]byte, size)
	if err := readFull(f, raw, e.pos); err != nil {
		return err
	}
	if batch.VerifyCRC(raw) != nil {
		return nil // more than the epoch is wrong
	}
	expected, _ := checkpoint.EpochForOffset(last.LastOffset())
	batch.Stamp(raw, last.BaseOffset, expected)
	if err := l.saveExtent(f, e, removedSuffix); err != nil {
		return err
	}
	if err := l.replaceExtents(s, f, s.size, []extent{e}, [][]byte{raw}); err != nil {
		return err
	}
	l.log.Warn("the leader epoch of the last batch was damaged, and has been restored from the checkpoint",
		"partition", l.o.TopicPartition.String(), "offset", int64(last.BaseOffset), "found", last.PartitionLeaderEpoch, "epoch", expected)
	return errSalvaged
}

// hasRaisedEpoch reports whether the last batch has an epoch beyond the checkpoint, and the checkpoint is the one to trust.
func (p *opening) hasRaisedEpoch(last *batch.Header, checkpoint *epoch.History) (bool, error) {
	latest, _ := checkpoint.Latest()
	expected, known := checkpoint.EpochForOffset(last.LastOffset())
	if !known || last.PartitionLeaderEpoch <= latest.Epoch {
		return false, nil
	}
	entry, _ := checkpoint.Entry(expected)
	if entry.Start >= last.BaseOffset {
		// No other batch confirms the entry, but a bad byte in the checkpoint rarely changes the number of digits.
		return len(strconv.Itoa(int(last.PartitionLeaderEpoch))) > len(strconv.Itoa(int(expected))), nil
	}
	previous, found, err := p.l.batchBefore(last.BaseOffset)
	return found && previous.PartitionLeaderEpoch == expected, err
}

// firstEpoch returns the epoch of the segment's first batch, or NoLeaderEpoch if it cannot be read.
func (s *segment) firstEpoch() types.LeaderEpoch {
	var b [batch.HeaderSize]byte
	f, err := s.data.get(s, logSuffix)
	if err != nil || readFull(f, b[:], 0) != nil {
		return types.NoLeaderEpoch
	}
	h, err := batch.ParseHeader(b[:])
	if err != nil {
		return types.NoLeaderEpoch
	}
	return h.PartitionLeaderEpoch
}

// salvage moves the damaged parts of segment i after a place into range files, and returns errSalvaged.
// It returns nil if there are none before the first torn write.
func (p *opening) salvage(i int, from cursor) error {
	l, s := p.l, p.l.segs[i]
	if from.next >= p.committedEnd() {
		return nil
	}
	f, err := l.fs.Open(s.path(logSuffix))
	if err != nil {
		return err
	}
	defer f.Close()
	scan := intactScan{file: f, offsets: OffsetRange{s.base, unbounded}, logStart: l.o.LogStart, at: from}
	scan.nextEpoch = types.NoLeaderEpoch
	if i+1 < len(l.segs) {
		scan.offsets.To, scan.nextEpoch = l.segs[i+1].base, l.segs[i+1].firstEpoch()
	}
	scan.size, err = f.Size()
	if err != nil {
		return err
	}
	if err := scan.run(nil); err != nil {
		return err
	}
	var damaged []extent
	for _, e := range scan.damaged {
		durable, err := p.wasDurable(i, &scan, e)
		if err != nil {
			return err
		}
		if !durable {
			break
		}
		if err := l.saveExtent(f, e, damagedSuffix); err != nil {
			return err
		}
		damaged = append(damaged, e)
	}
	if len(damaged) == 0 {
		return nil
	}
	markers, err := lostAbortMarkers(s, scan, damaged, from.epoch)
	if err != nil {
		return err
	}
	return cmp.Or(l.replaceExtents(s, f, scan.size, damaged, markers), errSalvaged)
}

// lostAbortMarkers rebuilds, for each extent, the abort markers that the segment's aborted index has in it.
// Without them, each producer's next commit would cover its aborted records too.
func lostAbortMarkers(s *segment, scan intactScan, damaged []extent, minEpoch types.LeaderEpoch) ([][]byte, error) {
	markers := make([][]byte, len(damaged))
	index, err := vfs.ReadFile(s.fs, s.path(txnSuffix), math.MaxInt32)
	if err != nil {
		return markers, vfs.IgnoreAbsent(err)
	}
	aborted, _ := decodeAborted(index[:len(index)/txnEntrySize*txnEntrySize], unbounded) // its end may be torn
	producerEpochs := map[types.ProducerID]int16{}
	rebuildBelow := func(end types.Offset, neighbour *batch.Header) {
		for ; len(aborted) > 0 && aborted[0].LastOffset < end; aborted = aborted[1:] {
			a := aborted[0]
			i := slices.IndexFunc(damaged, func(e extent) bool { return e.From <= a.LastOffset && a.LastOffset < e.To })
			if i >= 0 {
				raw := batch.NewMarker(batch.Abort, a.ProducerID, producerEpochs[a.ProducerID], 0, neighbour.MaxTimestamp)
				batch.Stamp(raw, a.LastOffset, max(minEpoch, neighbour.PartitionLeaderEpoch))
				markers[i] = append(markers[i], raw...)
			}
		}
	}
	last := batch.Header{PartitionLeaderEpoch: scan.nextEpoch}
	scan.at, scan.damaged = cursor{0, s.base, types.NoLeaderEpoch}, nil
	err = scan.run(func(h *batch.Header, _ []byte) error {
		rebuildBelow(h.BaseOffset, h)
		last, producerEpochs[h.ProducerID] = *h, h.ProducerEpoch
		return nil
	})
	rebuildBelow(unbounded, &last)
	return markers, err
}

// wasDurable reports whether bad bytes inside the log had once been on the disk intact. Versions up to 0.4.0
// did not advance the recovery point while they ran, so other evidence counts too.
func (p *opening) wasDurable(i int, scan *intactScan, e extent) (bool, error) {
	switch {
	case e.To == unbounded || e.From >= p.committedEnd():
		return false, nil
	case e.From < p.l.o.RecoveryPoint || p.isWrittenBack(i):
		return true, nil
	}
	w := seek(scan.file, e.pos, scan.size)
	defer w.done()
	w.next()
	if errors.Is(w.err, errTail) && e.pos+e.size == scan.size {
		return hasOnlyAWrongLength(scan.file, e)
	}
	// A write that did not reach the disk leaves zeros up to the end of a sector.
	for pos := e.pos; pos < e.pos+e.size; {
		end := min((pos/sectorSize+1)*sectorSize, scan.size)
		zeros, err := onlyZeros(scan.file, pos, end)
		inBaseOffset := end-e.pos <= int64(bits.LeadingZeros64(uint64(e.From))/8) // which begins with zeros anyway
		if zeros && !inBaseOffset || err != nil {
			return false, err
		}
		pos = end
	}
	return true, nil
}

// hasOnlyAWrongLength reports whether a batch that seems to be cut short is complete after all.
func hasOnlyAWrongLength(f vfs.File, e extent) (bool, error) {
	const lengthPosition, largest = 8, 64 << 20
	if e.size < batch.HeaderSize || e.size > largest {
		return false, nil
	}
	raw := make([]byte, e.size)
	if err := readFull(f, raw, e.pos); err != nil {
		return false, err
	}
	binary.BigEndian.PutUint32(raw[lengthPosition:], uint32(e.size-batch.Overhead))
	return batch.VerifyCRC(raw) == nil, nil
}

// isWrittenBack reports whether the node ran for long after it had finished segment i.
func (p *opening) isWrittenBack(i int) bool {
	l := p.l
	if i+1 == len(l.segs) || l.o.RecentRecoveryPoint {
		return false
	}
	alive, err := l.fs.Stat(join(path.Dir(l.dir), HighWatermarkFile))
	if err != nil {
		return false
	}
	return slices.ContainsFunc(l.segs[i:i+2], func(s *segment) bool {
		written, err := l.fs.Stat(s.path(logSuffix))
		return err == nil && written.Size > 0 && alive.ModTime.Sub(written.ModTime) > WriteBackAge
	})
}

// isOldGap reports whether offsets that are missing after segment i are damage, and records them if so.
func (p *opening) isOldGap(i int, f vfs.File, gap OffsetRange) (bool, error) {
	l := p.l
	if l.isKnownDamage(gap) {
		return true, nil
	}
	// A lost segment may have been newer than segment i, so only the age of the next one proves anything.
	if gap.To >= p.committedEnd() || !p.isWrittenBack(i+1) {
		return false, nil
	}
	return true, cmp.Or(l.saveExtent(f, extent{OffsetRange: gap}, damagedSuffix), l.reloadDamage())
}

// recordMissing turns the offsets that are missing from synced segments into damage, so that they are copied again.
// Compacted and restored logs can have such gaps by design.
func (p *opening) recordMissing() error {
	l := p.l
	if len(p.r.Missing) == 0 || l.o.Cleaned > 0 {
		return nil
	}
	names, err := l.fs.List(l.dir)
	allowsGaps := func(name string) bool { return name == CompactedByFile || strings.HasSuffix(name, restoredSuffix) }
	if err != nil || slices.ContainsFunc(names, allowsGaps) {
		return err
	}
	for _, r := range p.r.Missing {
		if err := l.saveExtent(nil, extent{OffsetRange: r}, damagedSuffix); err != nil {
			return err
		}
	}
	return l.reloadDamage()
}

// replaceExtents rewrites a segment's file with other bytes in place of some extents, and removes its offset index.
func (l *Log) replaceExtents(s *segment, f vfs.File, size int64, extents []extent, with [][]byte) error {
	var parts []io.Reader
	var pos int64
	for i, e := range extents {
		parts = append(parts, io.NewSectionReader(f, pos, e.pos-pos), bytes.NewReader(with[i]))
		pos = e.pos + e.size
	}
	parts = append(parts, io.NewSectionReader(f, pos, size-pos))
	name := s.path(logSuffix)
	out, err := l.fs.Create(name + vfs.TempSuffix)
	if err != nil {
		return err
	}
	_, err = io.Copy(io.NewOffsetWriter(out, 0), io.MultiReader(parts...))
	if err := errors.Join(err, out.Sync(), out.Close()); err != nil {
		_ = l.fs.Remove(name + vfs.TempSuffix) // Open does it too
		return err
	}
	if err := errors.Join(vfs.RemoveIfThere(l.fs, s.path(indexSuffix)), l.fs.SyncDir(l.dir)); err != nil {
		return err
	}
	return errors.Join(l.fs.Rename(name+vfs.TempSuffix, name), l.fs.SyncDir(l.dir))
}

// keepTail saves what a recovery is about to remove from the end of segment i on, if consumers may have read it.
func (p *opening) keepTail(i int, f vfs.File, size int64) error {
	l, s, end := p.l, p.l.segs[i], p.committedEnd()
	if s.next >= end {
		return nil
	}
	err := l.saveExtent(f, extent{OffsetRange{s.next, end}, s.size, size - s.size}, removedSuffix)
	for _, later := range l.segs[i+1:] {
		if later.base < end && err == nil {
			name := join(l.dir, OffsetRange{later.base, end}.fileName(logSuffix+removedSuffix))
			err = errors.Join(vfs.RemoveIfThere(l.fs, name), l.fs.Link(later.path(logSuffix), name))
		}
	}
	if vfs.IsNoSpace(err) || vfs.IsNoLink(err) {
		l.log.Warn("cannot keep the bytes that recovery truncates", "partition", l.o.TopicPartition.String(), "err", err)
		return nil
	}
	return cmp.Or(err, l.fs.SyncDir(l.dir))
}
