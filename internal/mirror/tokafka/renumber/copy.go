// Package renumber copies the committed records of one partition to Kafka without gaps, as an idempotent
// producer would, and translates offsets between the two logs.
//
// Kafka's log is the checkpoint: it always holds a prefix of one replica's committed records. A record's
// sequence number follows from its offset there, so a late or repeated batch lands in its place or not at all.
package renumber

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/logcopy"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/logread"
)

// roundBytes is how much is written before it is read back. A crash repeats no more verification than that.
const roundBytes = 256 << 20

// Kafka is the partition that is written. After an error, any prefix of the batches may have been stored.
type Kafka interface {
	// Range returns a part of the log.
	Range(start, end types.Offset) logcopy.Log
	// Send begins to append a batch that belongs at an offset.
	Send(raw []byte, at types.Offset) error
	// Wait returns when every batch that was sent is replicated at its offset.
	Wait() error
}

// Copy is the progress of one partition.
type Copy struct {
	Table    *Table
	Producer types.ProducerID
	// BatchBytes bounds the batches that are merged from smaller ones.
	BatchBytes int
	// Closed is set if the local log does not grow. Other writers' records may then follow the copy.
	Closed bool
	// Progress is called after each batch.
	Progress func()
	// IsTurnOver, if set, reports whether Extend should end with logcopy.ErrTurnOver.
	IsTurnOver func() bool

	// Written and Verified are the local offsets below which every committed record has got that far.
	Written, Verified types.Offset
	// Expired counts the records that Kafka has deleted before they could be compared.
	Expired int64
	// Added is the size of the verified batches beyond the local offset Goal.
	Added int64
	Goal  types.Offset
	// uncounted is where the table ended at Kafka when it was opened. Added leaves those records out until Recount.
	uncounted types.Offset
}

// Recount includes in Added what was verified before the Copy was opened. It reads those batches once.
func (c *Copy) Recount(kafka logcopy.Log) error {
	if c.uncounted == 0 {
		return nil
	}
	from, err := c.Table.Translate([]types.Offset{c.Goal})
	if err != nil {
		return err
	}
	kafka.End = min(kafka.End, c.uncounted)
	theirs, added := newCursor(Local{Log: kafka}, from[0]), int64(0)
	for ; theirs.peekBatch(); theirs.pos = theirs.header.NextOffset() {
		added += int64(min(kafka.End, theirs.header.NextOffset())-theirs.pos) * theirs.recordBytes()
	}
	if theirs.err == nil {
		c.Added, c.uncounted = c.Added+added, 0
	}
	return theirs.err
}

// Verify compares the records that Kafka has beyond the table with the local ones, and adds them to the table.
func (c *Copy) Verify(kafka logcopy.Log, local Local) error {
	t := c.Table
	if kafka.End < t.origin.Kafka {
		return stop(logcopy.Interference, "Kafka's log was truncated from offset %d to %d", t.origin.Kafka, kafka.End)
	}
	if kafka.End < t.End.Kafka { // Kafka has lost acknowledged records
		if err := t.reset(); err != nil {
			return err
		}
	}
	if t.End == t.origin {
		c.Added, c.uncounted = 0, 0
	}
	c.Verified = t.End.Local
	theirs, ours := newCursor(Local{Log: kafka}, t.End.Kafka), newCursor(local, t.End.Local)
	if err := c.skipExpired(ours, kafka.Start); err != nil {
		return err
	}
	for t.End.Kafka < kafka.End {
		got, want := theirs.peek(), ours.peek()
		if err := cmp.Or(theirs.err, ours.err); err != nil {
			return err
		}
		if want == nil && c.Closed && !local.Behind && theirs.header.ProducerID != c.Producer {
			break
		}
		if err := c.compare(got, want, &theirs.header, local); err != nil {
			return err
		}
		if err := t.add(want.Offset); err != nil {
			return err
		}
		theirs.pos, ours.pos, c.Verified = t.End.Kafka, t.End.Local, t.End.Local
		if want.Offset >= c.Goal {
			c.Added += theirs.recordBytes()
		}
		if theirs.pos == theirs.header.NextOffset() {
			c.Progress()
		}
	}
	if ours.peek() == nil && ours.err == nil {
		c.Verified = max(c.Verified, local.End)
	}
	c.Written = c.Verified
	return ours.err
}

// skipExpired adds the records below Kafka's log start to the table, as far as they were due.
func (c *Copy) skipExpired(ours *cursor, start types.Offset) error {
	for r := ours.peek(); r != nil && r.Offset < ours.log.Due && c.Table.End.Kafka < start; r = ours.peek() {
		if err := c.Table.add(r.Offset); err != nil {
			return err
		}
		ours.pos, c.Verified, c.Expired = r.Offset+1, r.Offset+1, c.Expired+1
	}
	return ours.err
}

// compare checks Kafka's next record, which is in the batch h. Either record is nil at the end of its log.
func (c *Copy) compare(got, want *batch.Record, h *batch.Header, local Local) error {
	switch at := c.Table.End.Kafka; {
	case got == nil || got.Offset != at:
		return stop(logcopy.Interference, "offset %d was removed at Kafka before it could be verified", at)
	case h.ProducerID != c.Producer:
		return stop(logcopy.Interference, "another writer appended to Kafka at offset %d", at)
	case want == nil && local.Behind:
		return fmt.Errorf("offset %d is not yet replicated here", local.End)
	case want == nil:
		return stop(logcopy.Mismatch, "Kafka has a record at offset %d, and the log here has none left", at)
	case !logread.SameRecord(got, want):
		return stop(logcopy.Mismatch, "Kafka's record at offset %d does not match offset %d here", at, want.Offset)
	}
	return nil
}

// Extend writes and verifies the rest of the local log. A Verify up to Kafka's log end must precede it.
func (c *Copy) Extend(k Kafka, local Local) error {
	for c.Verified < local.End {
		end, err := c.writeRound(k, local)
		if err != nil {
			return err
		}
		err = c.Verify(k.Range(c.Table.End.Kafka, end), local)
		if err == nil && c.Verified < local.End {
			err = c.Table.store()
		}
		if err != nil {
			return err
		}
		if c.Verified < local.End && c.isTurnOver() {
			return logcopy.ErrTurnOver
		}
	}
	return nil
}

func (c *Copy) isTurnOver() bool { return c.IsTurnOver != nil && c.IsTurnOver() }

func (c *Copy) writeRound(k Kafka, local Local) (end types.Offset, err error) {
	p := packer{cursor: newCursor(local, c.Table.End.Local), limit: c.BatchBytes}
	end = c.Table.End.Kafka
	for sent := 0; sent == 0 || sent < roundBytes && !c.isTurnOver(); {
		raw, records := p.next()
		if raw == nil {
			break
		}
		batch.Stamp(raw, 0, types.NoLeaderEpoch)
		sequence := int32((end - c.Table.origin.Kafka) & math.MaxInt32)
		batch.SetPlainProducer(raw, batch.Producer{ID: c.Producer, BaseSequence: sequence})
		err := k.Send(raw, end)
		if err == nil && sent == 0 { // Kafka accepts any sequence number from a producer that it does not know
			err = k.Wait()
		}
		if err != nil {
			return 0, cmp.Or(err, k.Wait())
		}
		sent, end, c.Written = sent+len(raw), end+types.Offset(records), p.pos
		c.Progress()
	}
	return end, cmp.Or(k.Wait(), p.err)
}

// Translate is Table.Translate, except that it also counts the records that have yet to be copied.
func (c *Copy) Translate(local Local, positions []types.Offset) ([]types.Offset, error) {
	out, err := c.Table.Translate(positions)
	if err != nil || len(positions) == 0 {
		return nil, err
	}
	local.End = min(local.End, slices.Max(positions))
	rest := newCursor(local, c.Table.End.Local)
	for r := rest.peek(); r != nil; r = rest.peek() {
		for i, p := range positions {
			if r.Offset < p {
				out[i]++
			}
		}
		rest.pos = r.Offset + 1
	}
	return out, rest.err
}

// OwnEnd returns the offset of the first batch from an offset on that another producer has written, or the log end.
func (c *Copy) OwnEnd(kafka logcopy.Log, from types.Offset) (types.Offset, error) {
	theirs := newCursor(Local{Log: kafka}, from)
	for ; theirs.peekBatch(); theirs.pos = theirs.header.NextOffset() {
		if theirs.header.ProducerID != c.Producer {
			return theirs.header.BaseOffset, nil
		}
	}
	return kafka.End, theirs.err
}
