package tasks

import (
	"maps"
	"slices"

	"tidemark/internal/batch"
	"tidemark/internal/broker/mirror/logcopy"
	"tidemark/internal/core/types"
	"tidemark/internal/core/writeback"
)

// eachBatch calls f for a log's batches, from the one that holds an offset.
func eachBatch(l logcopy.Log, from types.Offset, f func(h *batch.Header, raw []byte) error) error {
	for at := max(from, l.Start); at < l.End; {
		raw, err := l.Read(at)
		if err != nil {
			return err
		}
		began := at
		for it := batch.Iterate(raw); it.Next() && it.Header.BaseOffset < l.End; {
			at = max(at, it.Header.NextOffset())
			if err := f(&it.Header, it.Raw); err != nil {
				return err
			}
		}
		if at == began { // only a gap follows
			return nil
		}
	}
	return nil
}

// tailWriters finds out who wrote Kafka's log from an offset on.
func tailWriters(kafka logcopy.Log, from types.Offset) (w writeback.TailWriters, err error) {
	committed, open := map[types.ProducerID]bool{}, map[types.ProducerID]bool{}
	err = eachBatch(kafka, from, func(h *batch.Header, raw []byte) error {
		switch {
		case h.RecordsCount == 0:
		case h.IsControl():
			marker, err := batch.ParseMarker(raw)
			delete(open, h.ProducerID)
			if err == nil && marker.Kind == batch.Commit {
				committed[h.ProducerID] = true
				w.Add(writeback.TailWriters{FirstCommitAt: h.MaxTimestamp})
			}
			return err
		case h.IsTransactional():
			open[h.ProducerID] = true
		default:
			w.Plain = true
		}
		return nil
	})
	maps.Copy(committed, open)
	w.Producers = slices.Sorted(maps.Keys(committed))
	return w, err
}
