package readahead

import (
	"slices"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/source"
)

// Watermark is a high watermark of the source, with the wall-clock times of the request and
// response that reported it.
type Watermark struct {
	Offset         types.Offset
	Sent, Received types.Millis
}

// Chunk holds batches that continue the log. It is valid until the callback of Read returns.
type Chunk struct {
	Records  []byte
	LogStart types.Offset
	// High is the highest watermark in any response so far.
	High Watermark
	// Version is the Fetch version of the response, and Arrived the time by which it had been received.
	Version int16
	Arrived time.Time
}

// Stream reads one partition ahead, within one leader epoch of the source.
type Stream struct {
	pool      *Pool
	partition source.FetchPartition

	// The pool's mutex guards the rest.
	at       Position // where the next chunk starts
	high     Watermark
	logStart types.Offset  // the highest that was delivered
	end      types.Offset  // no range starts at or after it
	ranges   []*fetchRange // in offset order
	density  density
	reader   func(*Chunk)
	activeAt time.Time
	draining bool // no further range is requested
	closed   bool
}

// Read asks for the batches that follow a log ending at the position, replacing any Read that
// is still waiting. deliver runs on another goroutine; it gets nil if the stream has ended.
func (s *Stream) Read(at Position, deliver func(*Chunk)) {
	p := s.pool
	p.mu.Lock()
	defer p.mu.Unlock()
	s.at, s.reader, s.activeAt = at, deliver, clock.Now(p.link.Ctx)
	if s.closed {
		s.close()
	}
	p.signal()
}

// Close frees the stream's ranges and cancels a waiting Read.
func (s *Stream) Close() {
	s.pool.mu.Lock()
	defer s.pool.mu.Unlock()
	s.reader = nil
	s.close()
	s.pool.signal()
}

func (s *Stream) close() {
	s.closed, s.draining = true, true
	s.drop(0, len(s.ranges))
	if reader := s.reader; reader != nil {
		s.reader = nil
		s.pool.link.Spawn(func() { reader(nil) })
	}
}

// drop discards ranges[i:j]. Those still in flight are freed when they arrive.
func (s *Stream) drop(i, j int) {
	for _, r := range s.ranges[i:j] {
		if r.dropped = true; r.response != nil {
			s.pool.free(r)
		}
	}
	s.ranges = slices.Delete(s.ranges, i, j)
}

// serve gives a waiting reader the first range, if that has arrived and continues the log.
func (s *Stream) serve() {
	for s.reader != nil && len(s.ranges) > 0 {
		r := s.ranges[0]
		if r.response == nil {
			return
		}
		records, continues := r.after(s.at)
		switch {
		case continues, len(records) > 0 && s.pool.link.Rules.RangesUnchecked:
			s.deliver(r, records)
		case r.start() > s.at.Offset && !s.draining:
			return // the gap is fetched first
		case r.from == s.at:
			s.close()
		default:
			s.drop(0, 1)
		}
	}
	if s.reader != nil && (s.draining || s.at.Offset >= s.end) {
		s.close()
	}
}

func (s *Stream) deliver(r *fetchRange, records []byte) {
	s.logStart = max(s.logStart, r.response.Partitions[0].LogStart) // ranges are not fetched in offset order
	reader, chunk := s.reader, &Chunk{Records: records, LogStart: s.logStart, High: s.high, Version: r.response.Version, Arrived: r.arrived}
	s.reader, s.at, s.ranges = nil, r.sample.End, slices.Delete(s.ranges, 0, 1)
	s.pool.link.Go(func() {
		defer s.pool.free(r)
		reader(chunk)
	})
}

// firstGap finds the first offsets that no range covers, and their index among the ranges.
func (s *Stream) firstGap() (index int, from Position, size types.Offset) {
	from = s.at
	for i, r := range s.ranges {
		end := Position{r.to, types.NoLeaderEpoch}
		if r.response != nil {
			if r.start() > from.Offset {
				return i, from, r.start() - from.Offset
			}
			end = r.sample.End
		}
		if end.Offset > from.Offset {
			from = end
		}
	}
	return len(s.ranges), from, s.end - from.Offset
}

// extend adds a range for the first gap and returns it, or nil if there is no gap or no room.
// share is the memory that the stream may fill with ranges that it does not need yet.
func (s *Stream) extend(limit int, share int64) *fetchRange {
	i, from, gap := s.firstGap()
	if s.draining || gap <= 0 {
		return nil
	}
	span, bytes := s.density.fit(limit)
	inner := i < len(s.ranges)
	if inner && gap < span {
		span, bytes = gap, int(min(2*int64(gap)*int64(bytes)/int64(span)+1, int64(limit)))
	}
	r := &fetchRange{from: from, to: from.Offset + span, maxBytes: bytes, reserved: s.pool.reservation(max(bytes, s.density.largestBatch))}
	if r.to < from.Offset || !inner && int64(i)*r.reserved >= share { // an offset may overflow
		return nil
	}
	if !s.pool.Budget.TryReserve(r.reserved, s.pool.ceiling()) {
		// Later ranges must not keep the memory that is needed to reach them.
		if last := len(s.ranges) - 1; inner && (i == 0 && s.reader != nil || gap > 2*span) && s.ranges[last].response != nil {
			s.drop(last, last+1)
		}
		return nil
	}
	if !s.pool.link.Throttle.TakeSpare(s.pool.link.Ctx, s.cost(r)) {
		s.pool.Budget.Unreserve(r.reserved)
		return nil
	}
	if inner && from.Epoch >= 0 {
		s.density.fellShort()
	}
	s.ranges = slices.Insert(s.ranges, i, r)
	return r
}

// cost is the expected size of a range's response, whose first batch is always complete.
func (s *Stream) cost(r *fetchRange) int64 {
	return max(int64(r.maxBytes), int64(s.density.batchBytes))
}

// arrived evaluates a range's response.
func (s *Stream) arrived(r *fetchRange, high Watermark) {
	if r.response.Withheld {
		s.stopAt(r)
		return
	}
	switch p := &r.response.Partitions[0]; {
	case p.Code != 0 || p.Err != nil || p.Diverging != nil:
		s.close()
	case len(p.Converted) > 0 || r.sample.End.Offset <= r.from.Offset:
		s.stopAt(r)
	default:
		s.density.observe(r.sample)
		if high.Offset = p.HighWatermark; high.Offset >= s.high.Offset {
			s.high, s.end = high, high.Offset
		}
	}
}

// stopAt ends the stream once the ranges before r have been read.
func (s *Stream) stopAt(r *fetchRange) {
	s.draining = true
	s.drop(slices.Index(s.ranges, r), len(s.ranges))
}

// isStalled reports whether the stream has lost its reader or cannot get memory.
func (s *Stream) isStalled(now time.Time) bool {
	return now.Sub(s.activeAt) > idleTimeout && !slices.ContainsFunc(s.ranges, func(r *fetchRange) bool { return r.response == nil })
}
