package txnhistory

import (
	"slices"

	"tidemark/internal/core/types"
)

// CompleteAt returns the latest time at which the source had nothing beyond these log ends and no unread offset commit.
// It is -1 if none is known.
func (h *History) CompleteAt(ends map[types.TopicPartition]types.Offset) types.Millis {
	at := h.Samples.Newest()
	if h.Covered() {
		at = h.ReadUntil()
	}
	for tp, end := range ends {
		at = min(at, h.Samples.of(tp).AbsentAt(end))
	}
	return at
}

// AbsentAt returns the latest time at which a partition had no record at or above an offset, or -1 if none is known.
func (s *Samples) AbsentAt(tp types.TopicPartition, end types.Offset) types.Millis {
	return s.of(tp).AbsentAt(end)
}

// EndAt returns the last high watermark of a partition that was known at a time, or else the first one sampled.
func (s *Samples) EndAt(tp types.TopicPartition, at types.Millis) (end types.Offset) {
	for i, w := range s.of(tp) {
		if i == 0 || w.received <= at {
			end = w.end
		}
	}
	return end
}

// SettledAt returns a time before which every commit lies within the consistent point, if all partitions were seen
// complete at horizon. The point keeps only the markers that were known before that. It is -1 if no sample is old enough.
func (s *Samples) SettledAt(horizon types.Millis) types.Millis {
	for _, x := range slices.Backward(s.List) {
		for _, r := range slices.Backward(x.Rows) {
			if r.Received < horizon {
				return r.Sent
			}
		}
	}
	return -1
}
