package logcopy

import (
	"cmp"
	"errors"
	"fmt"

	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/logread"
)

// Log is a range of a partition.
type Log struct {
	Start, End types.Offset
	// Read returns batches from the one that holds an offset, or nothing if only a gap follows.
	// The caller may change them, and uses them until its next Read.
	Read func(from types.Offset) ([]byte, error)
	// Index is nil unless the log is a local one.
	Index Index
}

// Index finds sizes and times in a log without reading it. See log.Log for the methods.
type Index interface {
	SizeFrom(types.Offset) (int64, error)
	OffsetAtSize(bytes int64) (types.Offset, error)
	OffsetForTimestamp(ts types.Millis, to types.Offset) (log.TimestampOffset, bool, error)
	WasCompacted() bool
}

// scanner walks a log by batch or by entry. It checks every checksum.
type scanner struct {
	log Log
	pos types.Offset // everything below has been consumed
	err error

	cursor  *logread.Cursor
	rest    []byte
	header  batch.Header
	raw     []byte
	records batch.RecordIterator
	decoded bool  // records is at a record of raw
	unread  int32 // the records of raw after that one
	marker  batch.Marker
	scratch batch.Scratch
}

func scan(l Log, from types.Offset) *scanner {
	return &scanner{log: l, pos: max(from, l.Start), cursor: logread.NewCursor(l.Read, from, l.End)}
}

// EachBatch calls f for a log's batches, from the one that holds an offset.
func EachBatch(l Log, from types.Offset, f func(h *batch.Header, raw []byte) error) error {
	s := scan(l, from)
	for ; s.batch(); s.pos = s.header.NextOffset() {
		if err := f(&s.header, s.raw); err != nil {
			return err
		}
	}
	return s.err
}

// batch moves to the first batch that reaches pos.
func (s *scanner) batch() bool {
	c := s.cursor
	c.Pos = s.pos
	if s.err != nil || !c.Peek() {
		s.pos, s.err = c.Pos, cmp.Or(s.err, StopIfDamaged(c.Err()))
		return false
	}
	if s.raw == nil || c.Header.BaseOffset != s.header.BaseOffset {
		s.header, s.raw, s.rest, s.decoded = c.Header, c.Raw, c.Ahead(), false
	}
	return true
}

// StopIfDamaged turns the error of a read that has met damage into a Stop.
func StopIfDamaged(err error) error {
	if errors.Is(err, log.ErrDamaged) {
		return &Stop{Unreadable, err.Error()}
	}
	return err
}

func (s *scanner) fail(err error) {
	if err != nil {
		s.err = &Stop{Unreadable, fmt.Sprintf("offset %d: %v", s.pos, err)}
	}
}

// next moves to the first record or marker at or above pos, without consuming it.
func (s *scanner) next() bool {
	for s.batch() {
		if s.decoded && s.offset() >= s.pos {
			return s.offset() < s.log.End
		}
		if !s.decoded {
			s.records, s.unread = batch.Records(s.raw, &s.scratch), s.header.RecordsCount
		}
		s.unread--
		if s.decoded = s.records.Next(); !s.decoded {
			s.fail(s.records.Err())
			s.pos = s.header.NextOffset()
		} else if s.header.IsControl() {
			var err error
			s.marker, err = batch.ParseMarker(s.raw)
			s.fail(err)
		}
	}
	return false
}

func (s *scanner) record() *batch.Record { return &s.records.Record }
func (s *scanner) offset() types.Offset  { return s.records.Record.Offset }
func (s *scanner) consume()              { s.pos = s.offset() + 1 }

// entry describes what next found. Control records other than transaction markers count as gaps.
func (s *scanner) entry() writeback.Entry {
	e := writeback.Entry{Producer: s.header.ProducerID, Transactional: s.header.IsTransactional()}
	switch {
	case !s.header.IsControl():
		e.Kind = writeback.Data
	case s.marker.Kind == batch.Commit:
		e.Kind = writeback.Commit
	case s.marker.Kind == batch.Abort:
		e.Kind = writeback.Abort
		e.Filler = writeback.IsFiller(e.Producer, s.marker.CoordinatorEpoch, s.offset())
	}
	return e
}

// after returns a producer's state once the batch that next found has been appended.
func (s *scanner) after(p writeback.ProducerState) writeback.ProducerState {
	if s.header.ProducerEpoch != p.Epoch {
		p.Epoch, p.Sequence = s.header.ProducerEpoch, 0
	}
	if s.header.IsControl() {
		p.CoordinatorEpoch = s.marker.CoordinatorEpoch
	} else {
		p.Sequence = batch.AddSequence(s.header.LastSequence(), 1)
	}
	return p
}

// at returns the entry at an offset. Successive offsets must not fall.
func (s *scanner) at(o types.Offset) writeback.Entry {
	if s.pos = max(s.pos, o); s.next() && s.offset() == o {
		return s.entry()
	}
	return writeback.Entry{}
}
