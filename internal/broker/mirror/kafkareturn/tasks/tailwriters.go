package tasks

import (
	"maps"
	"slices"

	"tidemark/internal/batch"
	"tidemark/internal/broker/mirror/logcopy"
	"tidemark/internal/core/types"
	"tidemark/internal/core/writeback"
)

// tailWriters finds out who wrote Kafka's log from an offset on.
func tailWriters(kafka logcopy.Log, from types.Offset) (w writeback.TailWriters, err error) {
	committed, open := map[types.ProducerID]bool{}, map[types.ProducerID]bool{}
	err = logcopy.EachBatch(kafka, from, func(h *batch.Header, raw []byte) error {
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
