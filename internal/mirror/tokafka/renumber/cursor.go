package renumber

import (
	"fmt"

	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/logcopy"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/logread"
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

	batches *logread.Cursor
	aborts  logread.AbortFilter

	header  batch.Header
	raw     []byte
	records batch.RecordIterator
	decoded bool // records belongs to raw
	scratch batch.Scratch
}

func newCursor(l Local, from types.Offset) *cursor {
	c := &cursor{log: l, pos: max(from, l.Start)}
	c.batches = logread.NewCursor(c.read, c.pos, l.End)
	return c
}

// read is Log.Read, and looks up the aborted transactions of what it returns.
func (c *cursor) read(from types.Offset) ([]byte, error) {
	batches, err := c.log.Read(from)
	if err == nil && c.log.Aborted != nil {
		end := from
		for it := batch.Iterate(batches); it.Next(); {
			end = max(end, it.Header.NextOffset())
		}
		c.aborts = logread.AbortFilter{Upcoming: c.log.Aborted(from, end)}
	}
	return batches, err
}

// peekBatch moves to the first visible batch that reaches pos.
func (c *cursor) peekBatch() bool {
	b := c.batches
	for c.err == nil && c.pos < c.log.End {
		if c.raw != nil && c.header.NextOffset() > c.pos {
			return c.header.BaseOffset < c.log.End
		}
		if !b.Next() { // the filter must see the batches below pos too
			c.pos, c.err = max(c.pos, b.Pos), logcopy.StopIfDamaged(b.Err())
			return false
		}
		c.header, c.raw, c.decoded = b.Header, b.Raw, false
		if c.log.Aborted != nil && c.aborts.Hides(&c.header) {
			c.pos = max(c.pos, c.header.NextOffset())
		}
	}
	return false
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
