package logcopy

import (
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
)

// markerBytes is the size of a transaction marker in Kafka's log.
const markerBytes = 78

// Outlook describes a planned copy.
type Outlook struct {
	// Here is the local retention, and Kafka the final one there.
	Here, Kafka writeback.Retention
	Now         types.Millis
	// Extension is the time that an outage adds to the local retention.ms.
	Extension types.Millis
	// From is the first local offset to be written, and Map translates those below it.
	From types.Offset
	Map  meta.OffsetMap
	// Identical is the offset below which the local batches were fetched from Kafka. It is zero
	// if Kafka has them at other offsets.
	Identical  types.Offset
	BatchBytes int
}

// Forecast rehearses a copy without writing, and compares the result with Kafka's retention.
// kafka is the part of Kafka's log that stays.
//
// Brokers delete whole segments, oldest first, and the two clusters roll theirs at different
// offsets. So the forecast goes by batches, which is the most that either may delete.
func Forecast(kafka, local Log, o Outlook) (f writeback.Forecast, err error) {
	here, err := ExpiredBelow(local, o.Here, o.Now)
	if err != nil {
		return f, err
	}
	// Records that Kafka has already may expire there as they would without a return.
	usual := here
	if o.Kafka != o.Here {
		if usual, err = ExpiredBelow(local, o.Kafka, o.Now); err != nil {
			return f, err
		}
	}
	if err := findOutlived(local, o, min(here, usual), &f); err != nil {
		return f, err
	}
	expired := max(here, min(usual, o.From))
	if f.Kept, err = firstRecord(local, expired); err != nil {
		return f, err
	}
	if o.Kafka.Limited() {
		f.Due, err = countRecords(local.below(expired))
		if err != nil {
			return f, err
		}
	}
	tooOld, err := ExpiredBelow(local, writeback.Retention{Ms: o.Kafka.Ms, Bytes: -1}, o.Now)
	if err != nil {
		return f, err
	}
	lost, err := Measure(local.below(tooOld), max(f.Kept, o.From))
	if f.TooOld = lost.Records; err != nil {
		return f, err
	}
	if err := rehearse(local, o, &f); err != nil || o.Kafka.Bytes < 0 || f.Kept >= o.From {
		return f, err
	}
	held, err := heldBytes(kafka, local, o, f.Kept)
	f.Bytes += held
	return f, err
}

// findOutlived finds the records below an offset that only the extension of the retention keeps.
func findOutlived(local Log, o Outlook, below types.Offset, f *writeback.Forecast) error {
	if o.Extension == 0 {
		return nil
	}
	extended := o.Here
	extended.Ms += o.Extension
	kept, err := ExpiredBelow(local, extended, o.Now)
	if err != nil || kept >= below {
		return err
	}
	outlived := local.below(below)
	outlived.Start = kept
	f.Outlived, err = countRecords(outlived)
	if err != nil {
		return err
	}
	const trailingMarkersMax = 1000 // a group need not have passed them
	outlived.Start = max(kept, below-trailingMarkersMax)
	f.OutlivedEnd, err = RecordsEnd(outlived, below)
	return err
}

// heldBytes returns the size of Kafka's log from a local offset on. It reads there only what may differ here.
func heldBytes(kafka, local Log, o Outlook, from types.Offset) (int64, error) {
	identical := min(o.From, o.Identical)
	if o.Kafka.Compact || !local.isDense() || identical <= from {
		return kafka.sizeFrom(o.Map.Position(from))
	}
	shared, err := local.below(identical).sizeFrom(max(from, kafka.Start))
	if err != nil {
		return 0, err
	}
	rest, err := kafka.sizeFrom(identical)
	return shared + rest, err
}

// isDense reports whether every offset is known to hold a record or a marker.
func (l Log) isDense() bool { return l.Index != nil && !l.Index.WasCompacted() }

// sizeFrom returns the size of the batches from the one that holds an offset.
func (l Log) sizeFrom(from types.Offset) (int64, error) {
	if l.Index == nil || from >= l.End {
		b, err := Measure(l, from)
		return b.Bytes, err
	}
	// In this order, an append between the two can only make the result too large.
	beyond, err := l.Index.SizeFrom(l.End)
	if err != nil {
		return 0, err
	}
	size, err := l.Index.SizeFrom(max(from, l.Start))
	return size - beyond, err
}

// countedBytesMax is the size above which a dense log's offsets stand for its records, markers included.
const countedBytesMax = 1 << 20

func countRecords(l Log) (int64, error) {
	if l.isDense() {
		size, err := l.sizeFrom(l.Start)
		if err != nil || size > countedBytesMax {
			return int64(l.End - l.Start), err
		}
	}
	b, err := Measure(l, l.Start)
	return b.Records, err
}

// below returns the part of a log below an offset.
func (l Log) below(end types.Offset) Log {
	l.End = min(l.End, end)
	return l
}

// firstRecord returns the offset of the first record at or above from, or the log end.
func firstRecord(l Log, from types.Offset) (types.Offset, error) {
	s := scan(l, from)
	for ; s.next(); s.consume() {
		if !s.header.IsControl() {
			return s.offset(), nil
		}
	}
	return l.End, s.err
}

// ExpiredBelow returns the offset of the first batch of records that a retention keeps.
func ExpiredBelow(l Log, r writeback.Retention, now types.Millis) (types.Offset, error) {
	from, excess, err := skipExpired(l, r, now)
	if err != nil {
		return 0, err
	}
	s := scan(l, from)
	for ; s.batch(); s.pos = s.header.NextOffset() {
		if h := &s.header; excess <= 0 && !h.IsControl() && h.RecordsCount > 0 && !r.IsTooOld(h.MaxTimestamp, now) {
			return max(l.Start, h.BaseOffset), nil
		}
		excess -= int64(len(s.raw))
	}
	return l.End, s.err
}

// skipExpired returns an offset below which the log's index shows everything to be expired, and by how many
// bytes the rest exceeds what the retention keeps.
func skipExpired(l Log, r writeback.Retention, now types.Millis) (from types.Offset, excess int64, err error) {
	from, err = skipTooOld(l, r, now)
	if err != nil || r.Bytes < 0 {
		return from, 0, err
	}
	size, err := l.sizeFrom(l.Start)
	kept := r.KeptBytes(size)
	if err != nil || l.Index == nil || kept == size {
		return from, size - kept, err
	}
	beyond, err := l.Index.SizeFrom(l.End)
	if err != nil {
		return 0, 0, err
	}
	bySize, err := l.Index.OffsetAtSize(kept + beyond)
	if err != nil {
		return 0, 0, err
	}
	from = max(from, bySize)
	size, err = l.sizeFrom(from)
	return from, size - kept, err
}

func skipTooOld(l Log, r writeback.Retention, now types.Millis) (types.Offset, error) {
	if l.Index == nil || r.Ms < 0 {
		return l.Start, nil
	}
	s := scan(l, l.Start)
	if !s.batch() || !r.IsTooOld(s.header.MaxTimestamp, now) { // the index would pass records without timestamps too
		return l.Start, s.err
	}
	recent, found, err := l.Index.OffsetForTimestamp(now-r.Ms, l.End)
	if !found {
		return l.End, err
	}
	return recent.Offset, err
}

// RecordsEnd returns the offset after the last batch of records below an offset, or the log start if there is none.
func RecordsEnd(l Log, below types.Offset) (types.Offset, error) {
	end := l.Start
	s := scan(l.below(below), l.Start)
	for ; s.batch(); s.pos = s.header.NextOffset() {
		if h := &s.header; !h.IsControl() && h.RecordsCount > 0 {
			end = min(h.NextOffset(), below)
		}
	}
	return end, s.err
}

// FillersDisplace reports whether the size limit of a compacted log deletes records that would fit
// without the markers that fill its empty offsets. expired is the log's ExpiredBelow.
func FillersDisplace(l Log, r writeback.Retention, expired types.Offset, now types.Millis) (bool, error) {
	if !r.Compact || r.Bytes < 0 || expired <= l.Start {
		return false, nil
	}
	var needed int64 // from the newest records that expire although they are recent, to the end
	var recent bool  // there are such records
	open := map[types.ProducerID]bool{}
	s := scan(l, l.Start)
	for ; s.batch(); s.pos = s.header.NextOffset() {
		h := &s.header
		if h.IsControl() && !open[h.ProducerID] {
			continue
		}
		if h.IsTransactional() {
			open[h.ProducerID] = !h.IsControl()
		}
		if !h.IsControl() && h.RecordsCount > 0 && h.BaseOffset < expired && !r.IsTooOld(h.MaxTimestamp, now) {
			needed, recent = 0, true
		}
		needed += int64(len(s.raw))
	}
	return recent && needed <= r.Bytes, s.err
}
