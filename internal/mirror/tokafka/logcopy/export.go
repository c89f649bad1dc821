package logcopy

import (
	"cmp"
	"io"

	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/logread"
)

// Straddling holds the transactions that begin below Kafka's tail and are committed in it. The
// local log has their first records, but a failover has aborted them.
type Straddling struct {
	// Tail is where Kafka's tail begins, and End follows the last commit marker.
	Tail, End types.Offset
	first     map[types.ProducerID]types.Offset
}

// FindStraddling finds the transactions of Kafka's log that are open at tail and then committed.
func FindStraddling(kafka Log, tail types.Offset) (Straddling, error) {
	found := Straddling{Tail: tail, End: tail, first: map[types.ProducerID]types.Offset{}}
	decided, commits := map[types.ProducerID]bool{}, map[types.ProducerID]types.Offset{}
	s := scan(kafka, tail)
	for ; s.next(); s.pos = s.header.NextOffset() {
		if id := s.header.ProducerID; s.header.IsControl() && !decided[id] {
			if decided[id] = true; s.marker.Kind == batch.Commit {
				commits[id] = s.offset()
			}
		}
	}
	if s.err != nil || len(commits) == 0 {
		return found, s.err
	}
	for s = scan(kafka.below(tail), kafka.Start); s.batch(); s.pos = s.header.NextOffset() {
		h := &s.header
		_, committed := commits[h.ProducerID]
		if _, open := found.first[h.ProducerID]; h.IsControl() {
			delete(found.first, h.ProducerID)
		} else if committed && !open && h.IsTransactional() {
			found.first[h.ProducerID] = h.BaseOffset
		}
	}
	for id := range found.first {
		found.End = max(found.End, commits[id]+1)
	}
	return found, s.err
}

// Export writes a log's batches.
func Export(w io.Writer, from Log) error {
	return ExportMissing(w, from, Log{}, Straddling{Tail: from.End})
}

// ExportMissing writes the batches below t.Tail that have a record which held lacks at that
// offset, those of the transactions in t, and the markers of their transactions.
func ExportMissing(w io.Writer, from, held Log, t Straddling) error {
	s, l := scan(from, from.Start), scan(held, from.Start)
	exported := map[types.ProducerID]bool{} // open transactions, whose markers must follow
	for ; s.batch(); s.pos = s.header.NextOffset() {
		if s.atFillerRecords() {
			continue
		}
		h := &s.header
		first, straddles := t.first[h.ProducerID]
		shared := s.pos < t.Tail
		needed := exported[h.ProducerID] && h.IsControl() || shared && (h.BaseOffset >= held.End || straddles && h.BaseOffset >= first)
		if !needed && shared && !h.IsControl() {
			it := batch.Records(s.raw, &s.scratch)
			for !needed && it.Next() {
				at := it.Record.Offset
				needed = at >= s.pos && at < t.Tail && (l.at(at).Kind != writeback.Data || !logread.SameRecord(&it.Record, l.record()))
			}
			s.fail(it.Err())
		}
		if !needed {
			continue
		}
		if delete(exported, h.ProducerID); h.IsTransactional() && !h.IsControl() {
			exported[h.ProducerID] = true
		}
		if _, err := w.Write(s.raw); err != nil {
			return err
		}
	}
	return cmp.Or(s.err, l.err)
}
