package writeback

import (
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

// StartAtFailover returns the highest log start that a promoted partition is known to have had at its failover.
// It includes what the standby had left out. A partition that was created here has started at 0.
func StartAtFailover(rec *meta.PartitionRecord) types.Offset {
	promotion := rec.LastPromotion()
	if promotion == nil {
		return 0
	}
	start := max(promotion.SourceStart, 0) + types.Offset(promotion.Coverage.Omitted+promotion.Coverage.BelowStart)
	if m := rec.Mirror; m != nil {
		start = max(start, m.ChosenStart, m.Backfill.Start)
	}
	return start
}

// DeletedAtKafka translates the offset below which records were deleted here. It returns the log start that Kafka can
// get without losing an unmirrored record, and the one that would remove all of the deleted records.
// They differ if an aborted return has appended such records to a tail.
func (s Survey) DeletedAtKafka(below types.Offset) (safe, complete types.Offset) {
	complete = min(s.Map.Position(below), s.Tail)
	var shift types.Offset
	for _, m := range s.Map {
		if tail := m.Above + shift; tail < m.To {
			return min(complete, tail), complete
		}
		shift = m.To - m.From
	}
	return complete, complete
}
