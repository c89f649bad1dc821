package log

import (
	"tidemark/internal/core/epoch"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/vfs"
)

// extent is a run of bytes in a segment's file, and the offsets between the batches around it.
type extent struct {
	OffsetRange
	pos, size int64
}

// cursor is the place after a batch.
type cursor struct {
	pos   int64
	next  types.Offset
	epoch types.LeaderEpoch
}

func (c cursor) isFollowedBy(h *batch.Header) bool {
	return h.BaseOffset >= c.next && h.PartitionLeaderEpoch >= c.epoch
}

func after(h *batch.Header, pos int64) cursor {
	return cursor{pos + int64(h.Size()), h.NextOffset(), h.PartitionLeaderEpoch}
}

// intactScan finds the intact batches of a segment that may be damaged anywhere.
type intactScan struct {
	file     vfs.File
	size     int64
	offsets  OffsetRange // of the segment
	logStart types.Offset
	at       cursor
	// nextEpoch is the epoch with which the log continues after the segment, or NoLeaderEpoch.
	nextEpoch types.LeaderEpoch
	// history is nil during a recovery, which derives it from the batches.
	history *epoch.History
	// damaged is what lies between the intact batches.
	damaged []extent

	w   walker
	h   batch.Header
	raw []byte
}

func (p *pin) intactBatches(v View) (*intactScan, error) {
	f, err := p.file()
	return p.intactBatchesIn(f, v), err
}

func (p *pin) intactBatchesIn(f vfs.File, v View) *intactScan {
	s := &intactScan{
		file: f, size: p.size, offsets: OffsetRange{p.seg.base, p.next}, logStart: v.LogStart,
		at: cursor{0, p.seg.base, types.NoLeaderEpoch}, nextEpoch: types.NoLeaderEpoch, history: v.History,
	}
	if e, known := v.History.EpochForOffset(p.next); known {
		s.nextEpoch = e
	}
	return s
}

// run passes each intact batch to visit, which may be nil.
func (s *intactScan) run(visit func(*batch.Header, []byte) error) error {
	s.w = walk(s.file, 0, s.size)
	defer s.w.done()
	for s.at.pos < s.size {
		if s.at.next <= s.logStart {
			s.at.epoch = types.NoLeaderEpoch // deleted records may have a higher epoch than the ones after them
		}
		pos, err := s.findIntact()
		if err != nil {
			return err
		}
		skipped := extent{OffsetRange{s.at.next, s.h.BaseOffset}, s.at.pos, pos - s.at.pos}
		if pos == s.size {
			skipped.To = s.offsets.To
			s.damaged = append(s.damaged, skipped)
			return nil
		}
		if skipped.size > 0 {
			s.damaged = append(s.damaged, skipped)
		}
		s.at = after(&s.h, pos)
		if visit == nil {
			continue
		}
		if err := visit(&s.h, s.raw); err != nil {
			return err
		}
	}
	return nil
}

// magicPosition is where a batch has its format version.
const magicPosition = 16

// findIntact loads the next intact batch and returns its position, or the file's size if there is none.
func (s *intactScan) findIntact() (int64, error) {
	// Following the lengths first avoids taking a batch inside a record's value for one of the log's.
	for pos := s.at.pos; s.headerAt(pos); {
		next := s.w.pos
		ok, err := s.isIntact(pos)
		if ok || err != nil {
			return pos, err
		}
		pos = next
	}
	for pos := s.at.pos + 1; pos+batch.HeaderSize <= s.size && !isReadError(s.w.err); pos++ {
		s.w.pos = pos
		if err := s.w.load(batch.HeaderSize); err != nil {
			return pos, err
		}
		if int8((*s.w.buf)[pos-s.w.start+magicPosition]) != batch.Magic || !s.headerAt(pos) {
			continue
		}
		ok, err := s.isIntact(pos)
		if ok || err != nil {
			return pos, err
		}
	}
	if isReadError(s.w.err) {
		return 0, s.w.err
	}
	return s.size, nil
}

func (s *intactScan) headerAt(pos int64) bool {
	s.w.pos, s.w.err = pos, nil
	return s.w.next()
}

// Contradicts reports whether a batch has another leader epoch than the history of its log. No checksum covers that field.
func Contradicts(history *epoch.History, h *batch.Header) bool {
	e, known := history.EpochForOffset(h.LastOffset())
	return known && e != h.PartitionLeaderEpoch
}

// isIntact loads and checks the batch that headerAt has just found.
func (s *intactScan) isIntact(pos int64) (ok bool, err error) {
	s.h = s.w.h
	_, fits := relative(s.h.LastOffset(), s.offsets.From)
	if !fits || s.h.NextOffset() > s.offsets.To || !s.at.isFollowedBy(&s.h) {
		return false, nil
	}
	if s.history != nil && s.h.NextOffset() > s.logStart && Contradicts(s.history, &s.h) {
		return false, nil
	}
	s.raw, err = s.w.raw(s.raw)
	if err != nil || batch.VerifyCRC(s.raw) != nil {
		return false, err
	}
	// The checksum covers neither the base offset nor the epoch. If damage has raised one of them,
	// the next batch continues the log as if it had not.
	end := after(&s.h, pos)
	var following batch.Header
	switch {
	case end.next <= s.logStart:
		return true, nil
	case s.headerAt(end.pos):
		following = s.w.h
	case s.nextEpoch >= 0:
		following = batch.Header{BaseOffset: s.offsets.To, PartitionLeaderEpoch: s.nextEpoch}
	default:
		return true, nil
	}
	unraised := cursor{next: s.at.next + s.h.NextOffset() - s.h.BaseOffset, epoch: s.at.epoch}
	if end.isFollowedBy(&following) || !unraised.isFollowedBy(&following) {
		return true, nil
	}
	// If only the epochs conflict, a third batch can show that the second is the wrong one.
	return following.BaseOffset >= end.next && s.w.next() && end.isFollowedBy(&s.w.h), nil
}
