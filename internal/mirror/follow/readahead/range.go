package readahead

import (
	"time"

	"tidemark/internal/core/types"
	"tidemark/internal/protocol/source"
	"tidemark/internal/storage/batch"
)

// divergenceVersion is the first version of Fetch that compares the last fetched epoch.
const divergenceVersion = 12

// Position is the end of a log and the leader epoch of its last batch.
type Position struct {
	Offset types.Offset
	Epoch  types.LeaderEpoch
}

// Sample describes the complete batches of one response.
type Sample struct {
	// End is where a log ends after appending them.
	End                     Position
	base                    types.Offset
	bytes, batches, largest int
}

// Measure describes the batches in records, up to the first incomplete or malformed one.
func Measure(records []byte) Sample {
	var s Sample
	for it := batch.Iterate(records); it.Next(); s.batches++ {
		h := it.Header
		if s.batches == 0 {
			s.base = h.BaseOffset
		}
		s.End = Position{h.NextOffset(), h.PartitionLeaderEpoch}
		s.bytes, s.largest = s.bytes+h.Size(), max(s.largest, h.Size())
	}
	return s
}

// fetchRange is one request of a stream and, once it has arrived, its response.
type fetchRange struct {
	from     Position     // has no epoch if the preceding range had not arrived
	to       types.Offset // where the response is expected to end
	maxBytes int
	reserved int64 // of the budget
	dropped  bool

	response *source.FetchAnswer
	sample   Sample
	arrived  time.Time
}

// start is the offset from which the response omits no record.
func (r *fetchRange) start() types.Offset { return min(r.from.Offset, r.sample.base) }

// after returns the batches that follow a log ending at the position, and whether the range is
// shown to continue that log.
//
// Kafka's divergence check asks whether the log's last epoch reaches the log's end at the
// source. Either the source checked exactly this position, or the range shows the same by
// holding a batch of that epoch that ends at or after it.
func (r *fetchRange) after(at Position) (records []byte, continues bool) {
	p := &r.response.Partitions[0]
	records = p.Records[:r.sample.bytes]
	agrees := r.from == at && r.response.Version >= divergenceVersion
	for it := batch.Iterate(records); it.Next(); records = it.Rest() {
		h := it.Header
		sameEpoch := h.PartitionLeaderEpoch == at.Epoch
		switch {
		case h.NextOffset() == at.Offset:
			agrees = sameEpoch
		case h.NextOffset() > at.Offset:
			adjacent := r.start() <= at.Offset && h.BaseOffset >= at.Offset && p.LogStart < at.Offset
			return records, adjacent && (agrees || sameEpoch)
		}
	}
	return nil, false
}
