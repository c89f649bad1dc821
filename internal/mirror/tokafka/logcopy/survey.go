package logcopy

import (
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/logread"
)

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
		if s.header.ProducerID < types.FirstOwnProducerID {
			b.KafkaProducers = max(b.KafkaProducers, s.header.ProducerID+1)
		}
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
