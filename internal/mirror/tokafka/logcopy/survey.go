package logcopy

import (
	"cmp"

	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/logread"
)

// History is what is known of two logs before they are compared, in Kafka's offsets: from Floor
// to Trusted they once held the same records, the local ones Shift lower.
type History struct{ Floor, Trusted, Shift types.Offset }

// sampleOffsets is how much of the trusted range is compared at first.
const sampleOffsets = 1000

// FindTail returns the Kafka offset from which the logs differ, or Kafka's end if its log is a prefix.
func FindTail(kafka, local Log, h History) (types.Offset, error) {
	if kafka.Start > h.Trusted {
		if kafka.Start-h.Shift > local.Start {
			return h.Trusted, nil // Kafka has deleted records that cannot be shown to be ours
		}
		h.Trusted = kafka.Start
	}
	shared := kafka
	shared.Start, shared.End = max(kafka.Start, h.Floor, local.Start+h.Shift), min(kafka.End, h.Trusted)
	agreed, records, err := compareShared(shared, local, shared.End-sampleOffsets, h.Shift)
	if err == nil && (agreed < shared.End || records == 0) && shared.Start < shared.End-sampleOffsets {
		agreed, _, err = compareShared(shared, local, shared.Start, h.Shift)
	}
	if err != nil || agreed < shared.End {
		return agreed, err
	}
	ledger := writeback.NewLedger(agreed)
	k, l := scan(kafka, agreed), scan(local, agreed-h.Shift)
	for ; k.next() && k.offset() == ledger.Next && k.offset()-h.Shift < local.End; k.consume() {
		if own := l.at(k.offset() - h.Shift); !sameContent(k, l, own) || !ledger.Match(k.entry(), own, false) {
			break
		}
		ledger.Advance(k.offset() + 1)
	}
	return ledger.Clean, cmp.Or(k.err, l.err)
}

// compareShared compares the offsets that both logs still hold, and returns the first that differs.
func compareShared(kafka, local Log, from, shift types.Offset) (agreed types.Offset, records int, err error) {
	k, l := scan(kafka, from), scan(local, from-shift)
	for k.next() {
		k.consume()
		theirs, own := k.entry(), l.at(k.offset()-shift)
		switch {
		case k.atFillerRecords():
			k.pos = k.header.NextOffset()
		case k.offset()-shift >= local.End:
			return local.End + shift, records, l.err
		case own.Kind == writeback.Gap:
		case own.Kind != writeback.Data && theirs.Kind != writeback.Data && own.Producer != theirs.Producer: // a filler or a stand-in
		case own.Kind != theirs.Kind || !sameContent(k, l, own):
			return k.offset(), records, nil
		case own.Kind == writeback.Data:
			records++
		}
	}
	return kafka.End, records, cmp.Or(k.err, l.err)
}

// sameContent is false if both scanners are at a record and the records differ.
func sameContent(k, l *scanner, own writeback.Entry) bool {
	return own.Kind != writeback.Data || k.header.IsControl() || logread.SameRecord(k.record(), l.record())
}

// Measure counts a log's contents from an offset on.
func Measure(l Log, from types.Offset) (writeback.Backlog, error) {
	s := scan(l, from)
	b := writeback.Backlog{Gaps: max(0, int64(l.End-s.pos))}
	for ; s.batch(); s.pos = s.header.NextOffset() {
		n, size := min(int64(s.header.RecordsCount), int64(s.header.NextOffset()-s.pos)), int64(len(s.raw))
		b.Add(writeback.Backlog{Bytes: size, Gaps: -n, Transactional: s.header.IsTransactional()})
		if s.header.IsControl() {
			b.Markers += n
		} else {
			b.Records += n
		}
	}
	return b, s.err
}

// CountBlanks counts the offsets from one on that an abort marker can stand for, up to the first that it cannot.
func CountBlanks(l Log, from types.Offset) (int64, error) {
	s := scan(l, from)
	for ; s.next(); s.consume() {
		if kind := s.entry().Kind; kind == writeback.Data || kind == writeback.Commit {
			return int64(s.offset() - from), nil
		}
	}
	return int64(max(0, l.End-from)), s.err
}
