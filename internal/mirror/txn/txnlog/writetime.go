package txnlog

import (
	"time"

	"tidemark/internal/core/types"
)

const (
	writeSamples = 256
	// longestWriteMs keeps a change of the coordinator from counting as a slow write.
	longestWriteMs = types.Millis(250)
)

// writeTimes has the newest times that the source took to replicate a small write. Kafka's coordinator stamps a
// transaction's PrepareCommit record before it appends it, and the CompleteCommit record once that append is acknowledged.
type writeTimes struct {
	samples [writeSamples]types.Millis
	count   int
}

func (w *writeTimes) add(took types.Millis) {
	w.samples[w.count%writeSamples] = min(max(took, 0), longestWriteMs)
	w.count++
}

// WriteTime returns how long the source has lately taken on average to replicate a small write, or 0 if it has ended no
// transaction.
func (r *Reader) WriteTime() time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	var sum time.Duration
	for _, took := range r.writes.samples {
		sum += time.Duration(took) * time.Millisecond
	}
	return sum / time.Duration(min(max(r.writes.count, 1), writeSamples))
}
