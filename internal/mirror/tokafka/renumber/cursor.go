package renumber

import (
	"fmt"

	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/logcopy"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/log"
)

// Local is a replica's log up to an offset below which every transaction is decided.
type Local struct {
	logcopy.Log
	// Aborted lists the aborted transactions that overlap a range, by their first offsets.
	Aborted func(from, to types.Offset) []log.AbortedTxn
	// Behind is set if another replica may have copied records beyond End.
	Behind bool
	// Due is the offset below which Kafka may delete records before they have been read back.
	Due types.Offset
}

// cursor reads a log as a read_committed consumer does. Without Local.Aborted it skips no batch.
type cursor struct {
	log Local
	pos types.Offset // everything below has been consumed
	err error

	rest     []byte
	upcoming []log.AbortedTxn
	aborting map[types.ProducerID]bool

	header  batch.Header
	raw     []byte
	records batch.RecordIterator
	decoded bool // records belongs to raw
	scratch batch.Scratch
}

func newCursor(l Local, from types.Offset) *cursor {
	return &cursor{log: l, pos: max(from, l.Start), aborting: map[types.ProducerID]bool{}}
}

// peekBatch moves to the first visible batch that reaches pos.
func (c *cursor) peekBatch() bool {
	for c.err == nil && c.pos < c.log.End {
		if c.raw != nil && c.header.NextOffset() > c.pos {
			return c.header.BaseOffset < c.log.End
		}
		it := batch.Iterate(c.rest)
		if !it.Next() {
			c.read()
			continue
		}
		c.header, c.raw, c.rest, c.decoded = it.Header, it.Raw, it.Rest(), false
		c.fail(batch.VerifyCRC(c.raw))
		c.skipHidden()
	}
	return false
}

func (c *cursor) read() {
	c.raw = nil
	c.rest, c.err = c.log.Read(c.pos)
	end := c.pos
	for it := batch.Iterate(c.rest); it.Next(); {
		end = it.Header.NextOffset()
	}
	switch {
	case c.err != nil:
	case len(c.rest) == 0: // only a gap follows
		c.pos = c.log.End
	case end <= c.pos:
		c.fail(batch.ErrShort)
	case c.log.Aborted != nil:
		clear(c.aborting)
		c.upcoming = c.log.Aborted(c.pos, end)
	}
}

// skipHidden consumes the present batch if it is a marker or has been aborted.
func (c *cursor) skipHidden() {
	h := &c.header
	for len(c.upcoming) > 0 && c.upcoming[0].FirstOffset < h.NextOffset() {
		c.aborting[c.upcoming[0].ProducerID] = true
		c.upcoming = c.upcoming[1:]
	}
	if h.IsControl() {
		delete(c.aborting, h.ProducerID)
	}
	hidden := h.IsControl() || h.IsTransactional() && c.aborting[h.ProducerID]
	if hidden && c.log.Aborted != nil {
		c.pos = max(c.pos, h.NextOffset())
	}
}

// peek returns the first record at or above pos, or nil. It is valid until the next call.
func (c *cursor) peek() *batch.Record {
	for c.peekBatch() {
		r := &c.records.Record
		switch {
		case !c.decoded:
			c.records = batch.Records(c.raw, &c.scratch)
		case r.Offset >= c.log.End:
			return nil
		case r.Offset >= c.pos:
			return r
		}
		c.decoded = c.records.Next()
		if !c.decoded {
			c.fail(c.records.Err())
			c.pos = c.header.NextOffset()
		}
	}
	return nil
}

// recordBytes is one record's share of the present batch, rounded up.
func (c *cursor) recordBytes() int64 {
	return 1 + int64(len(c.raw))/int64(max(1, c.header.RecordsCount))
}

func (c *cursor) fail(err error) {
	if err != nil {
		c.err = stop(logcopy.Unreadable, "offset %d: %v", c.pos, err)
	}
}

func stop(reason, format string, args ...any) error {
	return &logcopy.Stop{Reason: reason, Detail: fmt.Sprintf(format, args...)}
}
