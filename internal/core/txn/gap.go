package txn

import "tidemark/internal/core/types"

// Gap is a forward jump in an idempotent producer's sequence across a promotion.
type Gap struct {
	// Records is how many sequence numbers are skipped. After a change of epoch it is a lower bound.
	Records int64
	// Certain is false if the log may only have forgotten the producer.
	Certain bool
}

// sequences is the size of the sequence space, which wraps.
const sequences = 1 << 31

// distance counts the sequence numbers from one up to another.
func distance(from, to int32) int64 { return (int64(to) - int64(from) + sequences) % sequences }

// Knows reports whether the state has the producer.
func (s *State) Knows(id types.ProducerID) bool { return s.producers[id] != nil }

// LastOffsets says where a producer last wrote. Either is NoOffset if it has written no such batch.
type LastOffsets struct {
	// Record is the last record of its present epoch.
	Record types.Offset
	// Marker is an offset that none of its markers exceeds. A snapshot does not have it, so the snapshot's own offset
	// stands in for the markers below.
	Marker types.Offset
}

// Producer returns what is known of one producer.
func (s *State) Producer(id types.ProducerID) (x Producer, last LastOffsets, known bool) {
	last = LastOffsets{Record: types.NoOffset, Marker: types.NoOffset}
	p := s.producers[id]
	if p == nil {
		return x, last, false
	}
	if p.n > 0 {
		last.Record = p.batches[p.n-1].lastOffset
	}
	if p.coordinatorEpoch >= 0 {
		last.Marker = max(p.lastMarker, s.began-1)
	}
	return p.describe(id), last, true
}

// GapBefore returns the gap that an out-of-order batch would leave, if a tail that was lost at a
// promotion can explain it. promotedAt is the log end at that promotion. A producer that has
// written since then has no such gap, so there is at most one per producer and promotion.
func (s *State) GapBefore(b Batch, promotedAt types.Offset) (Gap, bool) {
	p := s.producers[b.ProducerID]
	switch {
	case b.Transactional || b.ProducerID < 0 || b.FirstSequence < 0:
		return Gap{}, false
	case p == nil:
		return Gap{Records: int64(b.FirstSequence), Certain: s.whole}, b.FirstSequence > 0
	case p.n == 0 || p.txnOpen || p.batches[p.n-1].lastOffset >= promotedAt || b.ProducerEpoch < p.epoch:
		return Gap{}, false
	case b.ProducerEpoch > p.epoch:
		return Gap{Records: int64(b.FirstSequence), Certain: true}, b.FirstSequence > 0
	}
	skipped := distance(p.lastSequence(), b.FirstSequence) - 1
	return Gap{Records: skipped, Certain: true}, skipped > 0 && skipped < sequences/2
}

// RemoveBelow removes the producers without transactions whose last batch lies below an offset, and returns their number.
func (s *State) RemoveBelow(offset types.Offset) (removed int) {
	for id, p := range s.producers {
		isTransactional := p.txnOpen || p.coordinatorEpoch >= 0 || p.n == 0
		if !isTransactional && p.batches[p.n-1].lastOffset < offset {
			delete(s.producers, id)
			removed++
		}
	}
	s.whole = s.whole && removed == 0
	return removed
}

// retriesMax bounds the producers that Retries remembers. Forgetting one costs it another retry.
const retriesMax = 16384

// Retries distinguishes a gap from a batch that has overtaken a rejected one. A producer resends
// from its oldest unacknowledged batch, and one connection keeps that order. So a batch is the
// oldest if it comes twice on a connection with no lower one in between. The leader must discard
// the value whenever it may have rejected a batch without showing it here.
type Retries struct {
	lowest map[retrySource]retry
}

type retrySource struct {
	producer   types.ProducerID
	connection string
}

type retry struct {
	epoch int16
	// lowest is the candidate, and last the batch that came last.
	lowest, last int32
}

// IsOldest notes a batch that follows a gap, and reports whether the producer has no earlier one left to send.
func (r *Retries) IsOldest(b Batch, connection string) bool {
	from, sequence := retrySource{b.ProducerID, connection}, b.FirstSequence
	seen, known := r.lowest[from]
	known = known && seen.epoch == b.ProducerEpoch
	switch ahead := distance(seen.last, sequence); {
	case known && seen.lowest == sequence:
		delete(r.lowest, from)
		return true
	case known && ahead > 0 && ahead < sequences/2: // in flight behind the candidate
		seen.last = sequence
	default: // the producer starts over from this batch
		seen = retry{b.ProducerEpoch, sequence, sequence}
	}
	if r.lowest == nil || len(r.lowest) >= retriesMax {
		r.lowest = map[retrySource]retry{}
	}
	r.lowest[from] = seen
	return false
}
