package logread

import (
	"errors"
	"fmt"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/log"
)

// Source returns batches from the one that holds an offset, or nothing if only a gap follows.
// They stay valid until its next call.
type Source func(from types.Offset) ([]byte, error)

// DamageError ends a read at a batch that fails its checksum or is out of place. It matches log.ErrDamaged.
type DamageError struct {
	Offset types.Offset
	Cause  error
}

func (e *DamageError) Error() string {
	return fmt.Sprintf("the batch at offset %d is damaged: %v", e.Offset, e.Cause)
}

// Unwrap supports errors.Is.
func (e *DamageError) Unwrap() []error { return []error{log.ErrDamaged, e.Cause} }

// verified returns the intact batches with which a read at an offset begins. If something else follows
// them, the error says what. The result is empty only if the input is, or with an error.
func verified(batches []byte, from types.Offset) ([]byte, *DamageError) {
	for it := batch.Iterate(batches); it.Next() && it.Header.NextOffset() <= from && len(it.Rest()) > 0; {
		batches = it.Rest() // another broker's response may begin early
	}
	size, next := 0, from
	// The checksum does not cover the base offset. A batch after a gap is in doubt if the following one overlaps it.
	sizeBeforeGap, gap := 0, types.NoOffset
	it := batch.Iterate(batches)
	for it.Next() {
		h := &it.Header
		if size > 0 && h.BaseOffset < next || h.NextOffset() <= next {
			if gap != types.NoOffset {
				size, next = sizeBeforeGap, gap
			}
			return batches[:size], &DamageError{next, batch.ErrOffsetFalls}
		}
		if err := batch.VerifyCRC(it.Raw); err != nil {
			return batches[:size], &DamageError{next, err}
		}
		gap = types.NoOffset
		if h.BaseOffset > next {
			sizeBeforeGap, gap = size, next
		}
		size, next = size+len(it.Raw), h.NextOffset()
	}
	if err := it.Err(); err != nil {
		return batches[:size], &DamageError{next, err}
	}
	return batches, nil
}

// Cursor walks the batches of a log. It returns only batches that it has verified.
type Cursor struct {
	// Pos is the offset below which everything has been consumed. The caller may raise it.
	Pos types.Offset
	// Header and Raw are the present batch.
	Header batch.Header
	Raw    []byte

	// SkippedTo is the end of the last damage that NextIntact has passed, or 0.
	SkippedTo types.Offset

	local   *log.Log
	read    Source
	end     types.Offset
	suspect func(types.Offset)
	rest    []byte
	err     error
}

// NewCursor returns a cursor over the batches that hold offsets in [from, end).
func NewCursor(read Source, from, end types.Offset) *Cursor {
	return &Cursor{Pos: from, read: read, end: end, suspect: func(types.Offset) {}}
}

// Scan returns a cursor over a local log's batches that end in (from, end]. It has the log inspected
// if it meets damage, and does not take known damage for a compaction gap.
func Scan(l *log.Log, from, end types.Offset) *Cursor {
	if l == nil {
		return &Cursor{Pos: from, err: errLogNotOpen}
	}
	var buffer []byte
	c := NewCursor(func(from types.Offset) ([]byte, error) {
		to, err := l.UndamagedEnd(from, end)
		if err != nil {
			return nil, err
		}
		buffer, err = copyOut(l, buffer, from, to, ScanBytes)
		if err == nil && len(buffer) == 0 && to < end { // only a gap precedes the damage
			_, err = l.UndamagedEnd(to, end)
		}
		return buffer, err
	}, from, end)
	c.local = l
	c.suspect = l.Suspect
	return c
}

// Next consumes the present batch and moves to the following one.
func (c *Cursor) Next() bool {
	if c.Raw != nil {
		c.Pos = max(c.Pos, c.Header.NextOffset())
	}
	return c.Peek()
}

// NextIntact is Next for a Scan that continues after damage.
func (c *Cursor) NextIntact() bool {
	for !c.Next() {
		if !errors.Is(c.err, log.ErrDamaged) || c.local == nil {
			return false
		}
		c.Pos = min(damageEnd(c.local, c.Pos), c.end)
		c.SkippedTo = c.Pos
		c.err = nil
	}
	return true
}

// damageEnd returns where a scan that has met damage at an offset can try again. That is always a higher one.
func damageEnd(l *log.Log, at types.Offset) types.Offset {
	for _, known := range (log.FileCheck{Log: l}).Unreadable() {
		if known.From <= at && at < known.To {
			return known.To
		}
	}
	raw, _ := copyOut(l, nil, at, l.View().LogEnd, 1) // empty after an error
	h, err := batch.ParseHeader(raw)
	if err != nil || h.BaseOffset > at {
		return at + 1
	}
	return max(at+1, h.NextOffset())
}

// Peek moves to the first batch that reaches Pos, without consuming it.
func (c *Cursor) Peek() bool {
	for c.err == nil && c.Pos < c.end {
		if c.Raw != nil && c.Header.NextOffset() > c.Pos {
			return c.Header.BaseOffset < c.end
		}
		if it := batch.Iterate(c.rest); it.Next() {
			c.Header, c.Raw, c.rest = it.Header, it.Raw, it.Rest()
		} else {
			c.refill()
		}
	}
	return false
}

// refill reads from Pos. Damage after the first batch is left to the next read, which begins there.
func (c *Cursor) refill() {
	batches, err := c.read(c.Pos)
	c.Raw, c.rest, c.err = nil, nil, err
	if err != nil {
		return
	}
	if len(batches) == 0 {
		c.Pos = c.end
		return
	}
	intact, damage := verified(batches, c.Pos)
	if len(intact) == 0 {
		c.suspect(damage.Offset)
		c.err = damage
	}
	c.rest = intact
}

// Ahead returns the verified batches after the present one that are in memory.
func (c *Cursor) Ahead() []byte { return c.rest }

// Err returns the reason why the cursor has stopped before its end.
func (c *Cursor) Err() error { return c.err }
