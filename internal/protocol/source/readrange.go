package source

import (
	"context"
	"fmt"
	"slices"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
)

// RangeRead is the result of ReadRange.
type RangeRead struct {
	// Batches are whole batches. The first may begin below the fetch's offset, and others may lie beyond the range.
	Batches []byte
	// Next is the offset at which to continue.
	Next types.Offset
	// StartMoved is set if the fetch was rejected because the log now starts at Next.
	StartMoved bool
	// Received is the size of the response's records in bytes, which a throttle must count even after an error.
	Received int
	// The remaining fields are those of the FetchedPartition.
	HighWatermark, LastStable types.Offset
	Converted                 []batch.Range
}

// Below returns the batches that begin below an offset.
func (r RangeRead) Below(end types.Offset) []byte {
	size := 0
	for it := batch.Iterate(r.Batches); it.Next() && it.Header.BaseOffset < end; {
		size += len(it.Raw)
	}
	return r.Batches[:size]
}

// ReadRange takes one step through a leader's log, from a fetch's offset toward an end. It finds one of these:
//
//   - The next batches. They are copied into the buffer, which may be nil.
//   - A confirmed gap. There are no batches, and Next is the end. An end of types.NoOffset rules this result out.
//   - A moved log start. StartMoved is set, and the error is the leader's OFFSET_OUT_OF_RANGE, so that no caller skips
//     deleted records by accident.
//
// Any other response without a new batch is ErrNoBatch. The caller decides whether to retry after an error.
func ReadRange(
	ctx context.Context, c LogReader, leader types.BrokerID, ask FetchPartition, end types.Offset, buffer []byte,
) (RangeRead, error) {
	read := RangeRead{Batches: buffer[:0], Next: ask.Offset}
	p, response, err := c.FetchAt(ctx, leader, ask)
	if err != nil {
		return read, err
	}
	err = read.take(p)
	mayBeGap := p.SuggestsGap(ask.Offset, end)
	response.Release()
	isGap := false
	if mayBeGap {
		isGap, err = IsGap(ctx, c, leader, ask, end)
	}
	switch {
	case isGap:
		read.Next = end
	case CodeOf(err) == CodeOffsetOutOfRange:
		err = read.findStart(ctx, c, leader, ask)
	case err == nil && read.Next == ask.Offset:
		err = &Error{Kind: ErrNoBatch, Op: "Fetch",
			Sentence: fmt.Sprintf("broker %d returned no complete batch of %s at offset %d", leader, ask.TopicPartition, ask.Offset)}
	}
	return read, err
}

// take copies a response's batches from Next on, and advances Next.
func (r *RangeRead) take(p *FetchedPartition) error {
	if p.Err != nil {
		return p.Err
	}
	if p.Code != CodeNone {
		return Rejection("Fetch", p.Code, nil)
	}
	r.HighWatermark, r.LastStable = p.HighWatermark, p.LastStable
	r.Converted = p.Converted
	r.Received = len(p.Records)
	r.Batches = slices.Grow(r.Batches, r.Received)
	from := r.Next
	for it := batch.Iterate(p.Records); it.Next(); {
		if next := it.Header.NextOffset(); next > from {
			r.Batches = append(r.Batches, it.Raw...)
			r.Next = max(r.Next, next)
		}
	}
	return nil
}

// findStart checks whether the log start has passed a fetch that was out of range, and returns that fetch's error.
func (r *RangeRead) findStart(ctx context.Context, c LogReader, leader types.BrokerID, ask FetchPartition) error {
	query := OffsetQuery{TopicPartition: ask.TopicPartition, CurrentEpoch: ask.CurrentEpoch, Timestamp: Earliest}
	starts, err := c.ListOffsets(ctx, leader, []OffsetQuery{query})
	if err != nil {
		return err
	}
	start := starts[ask.TopicPartition]
	if start.Code != CodeNone {
		return Rejection("ListOffsets", start.Code, nil)
	}
	if start.Offset > ask.Offset {
		r.StartMoved = true
		r.Next = start.Offset
	}
	detail := fmt.Sprintf("broker %d does not have offset %d, and its log starts at %d", leader, ask.Offset, start.Offset)
	return Rejection("Fetch", CodeOffsetOutOfRange, &detail)
}
