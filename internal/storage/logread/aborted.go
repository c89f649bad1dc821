package logread

import (
	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/log"
)

// AbortFilter recognizes the batches of aborted transactions, as a read_committed consumer does.
// The zero value knows of none.
type AbortFilter struct {
	// Upcoming are the aborted transactions that overlap the batches, by their first offsets.
	Upcoming []log.AbortedTxn
	open     map[types.ProducerID]bool
}

// Hides reports whether a batch is a marker or has been aborted. It must see every batch, in order.
func (f *AbortFilter) Hides(h *batch.Header) bool {
	for len(f.Upcoming) > 0 && f.Upcoming[0].FirstOffset <= h.LastOffset() {
		if f.open == nil {
			f.open = map[types.ProducerID]bool{}
		}
		f.open[f.Upcoming[0].ProducerID] = true
		f.Upcoming = f.Upcoming[1:]
	}
	if h.IsControl() {
		delete(f.open, h.ProducerID)
		return true
	}
	return h.IsTransactional() && f.open[h.ProducerID]
}
