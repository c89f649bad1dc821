package readahead

import (
	"math"
	"time"

	"tidemark/internal/core/types"
)

const (
	initialConnections = 16
	initialRangeBytes  = 1 << 20
	minRangeBytes      = 128 << 10
	maxRangeBytes      = 64 << 20
	// A response should take between fastTransfer and slowTransfer to arrive: long enough to
	// keep its connection busy, and far below the request timeout.
	fastTransfer = 500 * time.Millisecond
	slowTransfer = 2 * time.Second
)

// window is how many ranges of what size the link to a broker is known to carry.
type window struct{ connections, bytes int }

// observe adapts the window to the time that a response took from its first byte to its last.
func (w *window) observe(bytes int, transfer time.Duration, maxConnections int) {
	switch {
	case transfer > slowTransfer:
		w.bytes = max(min(w.bytes, bytes/2), minRangeBytes)
		w.connections = max(w.connections-1, 1)
		return
	case transfer < fastTransfer:
		w.bytes = min(max(w.bytes, 4*bytes), maxRangeBytes)
	}
	w.connections = min(w.connections+1, max(maxConnections, 1))
}

func (w *window) backOff() { w.connections = max(w.connections/2, 1) }

// The margin is the share of extra bytes requested so that a range reaches the next one.
const (
	minMargin     = 1.0 / 64
	initialMargin = 1.0 / 16
	maxMargin     = 0.5
)

// density estimates how a partition's offsets map to bytes.
type density struct {
	batchBytes, batchOffsets float64 // moving averages
	largestBatch             int
	margin                   float64
	// slack is the size of a large recent batch if sizes vary, and decays to 0 if they do not.
	slack float64
}

func (d *density) observe(s Sample) {
	weight := 0.5
	if d.batchBytes == 0 {
		weight, d.margin = 1, initialMargin
	}
	n := float64(s.batches)
	d.batchBytes += weight * (float64(s.bytes)/n - d.batchBytes)
	d.batchOffsets += weight * (max(float64(s.End.Offset-s.base)/n, 1) - d.batchOffsets)
	d.largestBatch = max(d.largestBatch, s.largest)
	if d.slack *= 0.98; float64(s.largest) > d.batchBytes*(1+minMargin) {
		d.slack = max(d.slack, float64(s.largest))
	}
	d.margin = max(d.margin*0.98, minMargin)
}

// fellShort widens the margin after a range left a gap, which costs a round trip.
func (d *density) fellShort() { d.margin = min(d.margin+2*minMargin, maxMargin) }

// fit returns how many offsets a range of at most limit bytes covers, and the bytes to request.
// A response starts with the whole batch that holds its offset. Among equal batches, a span of
// whole batches makes up for that; otherwise the request needs room for one more.
func (d *density) fit(limit int) (span types.Offset, bytes int) {
	padded := d.batchBytes * (1 + d.margin)
	batches, slack := math.Floor(float64(limit)/padded), 0.0
	if d.slack > d.batchBytes/2 {
		slack = min(max(d.slack, d.batchBytes), float64(limit)/2)
		batches = (float64(limit) - slack) / padded
	}
	batches = max(batches, 1)
	return types.Offset(min(math.Round(batches*d.batchOffsets), math.MaxInt32)), min(int(batches*padded+slack), limit)
}
