package logcopy

import (
	"bytes"
	"cmp"
	"fmt"
	"math"

	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
)

// The compacted part of a log can have a billion empty offsets. They are filled with the records of aborted
// transactions, which Kafka's cleaner removes before the rest of the log is copied.

var fillerKey = []byte("\x00tm")

const (
	// fillerRecordBytes is the most that a filler record takes before compression.
	fillerRecordBytes = 12
	// compressedFrom is the number of filler records from which compression is worth Kafka's time.
	compressedFrom = 100
)

func buildFillers(b *batch.Builder, o batch.BuilderOptions, key []byte, n int, timestamp types.Millis) ([]byte, error) {
	if n >= compressedFrom {
		o.Codec = batch.Zstd
	}
	b.Reset(o)
	for range n {
		b.Append(timestamp, key, nil)
	}
	return b.Build()
}

// fillerTimestamp encodes the offset of a batch of filler records, so that one that lands elsewhere is recognized.
func fillerTimestamp(at types.Offset) types.Millis { return 1 + types.Millis(at&math.MaxInt32) }

// atFillerRecords reports whether the scanner's batch consists of filler records, and is at its intended offset.
func (s *scanner) atFillerRecords() bool {
	h := &s.header
	if h.MaxTimestamp != fillerTimestamp(h.BaseOffset) || !h.IsTransactional() || h.IsControl() {
		return false
	}
	if s.decoded {
		return bytes.Equal(s.record().Key, fillerKey)
	}
	it := batch.Records(s.raw, &s.scratch)
	return it.Next() && bytes.Equal(it.Record.Key, fillerKey)
}

// FindSparse returns ReturnPartition.Sparse for a log: the last empty offset that follows another one and is in no
// transaction. It returns zero if there is none. The search ends at a record from the future, after which Kafka
// might not roll its segment.
func FindSparse(l Log, now types.Millis) (sparse types.Offset, err error) {
	open := map[types.ProducerID]bool{}
	s := scan(l, l.Start)
	for gap := l.Start; s.next(); s.consume() {
		if s.offset()-gap >= 2 && len(open) == 0 {
			sparse = s.offset() - 1
		}
		gap = s.offset() + 1
		switch h := &s.header; {
		case h.MaxTimestamp > now:
			return sparse, nil
		case h.IsControl():
			delete(open, h.ProducerID)
		case h.IsTransactional():
			open[h.ProducerID] = true
		}
	}
	return sparse, s.err
}

// WriteSparse copies and verifies the log below Plan.Sparse, with filler records. FillerRecords must be set.
func (c *Copy) WriteSparse(k Kafka, kafka, local Log) error {
	local = local.below(c.Plan.Sparse)
	if err := c.Resume(k, kafka, local); err != nil {
		return err
	}
	if err := c.Write(k, local); err != nil {
		return err
	}
	kafka.End = c.Written.Next
	if err := c.Verify(k, kafka, local); err != nil || c.Verified.Clean == c.Plan.Sparse {
		return err
	}
	return &Stop{Mismatch, fmt.Sprintf("offset %d is in a transaction on this replica, and was empty in the plan", c.Plan.Sparse)}
}

// Clean follows WriteSparse. It writes the offset Plan.Sparse, before which Kafka rolls a segment that is older than
// max.compaction.lag.ms. It reports whether the cleaner has removed all filler records since.
func (c *Copy) Clean(k Kafka, kafka, local Log) (isClean bool, err error) {
	var isClosed bool
	if c.Plan.PlainFillers {
		isClosed, err = c.closeWithRecord(k, kafka, local)
	} else {
		isClosed, err = c.closeWithMarker(k, kafka)
	}
	if !isClosed {
		return false, err
	}
	next, err := c.FindFillers(kafka, c.cleaned)
	if err != nil {
		return false, err
	}
	c.cleaned = next
	return next == c.Plan.Sparse, nil
}

// FindFillers returns the first offset from a given one that has a filler record in one of Kafka's replicas, or Plan.Sparse.
func (c *Copy) FindFillers(kafka Log, from types.Offset) (types.Offset, error) {
	s := scan(kafka.below(c.Plan.Sparse), from)
	for ; s.batch(); s.pos = s.header.NextOffset() {
		if s.atFillerRecords() || c.Plan.PlainFillers && s.atPlainFillers() {
			return s.pos, nil
		}
	}
	return c.Plan.Sparse, s.err
}

// closeWithMarker writes the marker at Plan.Sparse, and reports whether Kafka had it already.
func (c *Copy) closeWithMarker(k Kafka, kafka Log) (bool, error) {
	sparse := c.Plan.Sparse
	if kafka.End == sparse {
		state := writeback.NewLogState(sparse)
		_, err := k.Fill(&state, 1)
		return false, err
	}
	last := scan(kafka, sparse)
	if kafka.End != sparse+1 || !last.batch() || !last.header.IsControl() {
		detail := fmt.Sprintf("Kafka's log, which ends at offset %d, was to end with a marker at %d", kafka.End, sparse)
		return false, cmp.Or(last.err, error(&Stop{Interference, detail}))
	}
	return true, nil
}

// fillWithRecords uses up some of the n blank offsets from a local one. The fillers' transaction stays open for the next gap,
// if that is near and the transaction is not overdue. Otherwise its abort marker takes the last of the offsets.
func (w *writer) fillWithRecords(at, n types.Offset, hasGap bool) error {
	limit := w.transactionLimit(at)
	n = min(n, limit-at)
	id, open := w.Written.StandIn(writeback.FillerRecords)
	overdue := open && w.isOverdue(id)
	if !overdue && at+n < limit && w.isGapAhead() {
		return w.sendFillerRecords(n)
	}
	if n > 1 {
		return w.sendFillerRecords(n - 1)
	}
	if open {
		return w.end(id, batch.Abort)
	}
	return w.fillWithMarkers(1, hasGap)
}

func (w *writer) sendFillerRecords(offsets types.Offset) error {
	n := min(int(offsets), max(1, w.BatchBytes/fillerRecordBytes))
	raw, err := buildFillers(&w.builder, batch.BuilderOptions{Transactional: true}, fillerKey, n, fillerTimestamp(w.Written.Next))
	if err != nil {
		return err
	}
	id, err := w.standIn(writeback.FillerRecords)
	if err != nil {
		return err
	}
	return w.sendAs(id, raw, int32(n))
}

// matchFillerRecords reports whether a batch of filler records at Kafka may stand for the local entries at its offsets.
// A record is among them only if the previous local leader had compacted it away.
func (c *Copy) matchFillerRecords(h *batch.Header, ours *scanner) bool {
	if owner, open := c.Verified.Open[h.ProducerID]; open && owner != writeback.FillerRecords {
		return false
	}
	c.Verified.Open[h.ProducerID] = writeback.FillerRecords
	for ; ours.next() && ours.offset() < h.NextOffset(); ours.consume() {
		if own := ours.entry(); own.Kind != writeback.Data && !c.Verified.Skip(own) {
			return false
		}
	}
	return h.NextOffset() <= ours.log.End
}
