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

// DeletedAtKafka translates a log start that has moved since the failover. The records below start at Kafka come
// before it in time. That includes Kafka's tail, once every record before the tail is deleted.
//
// Only those below certain are known to have been due: if the log starts exactly where the tail does,
// ordinary retention may have stopped there.
func (s Survey) DeletedAtKafka() (start, certain types.Offset) {
	switch {
	case s.Start > s.Shared():
		return s.KafkaEnd, s.KafkaEnd
	case s.Start == s.Shared():
		return s.KafkaEnd, s.Tail
	}
	certain = s.Map.Position(s.Start)
	return max(certain, s.Map.Position(s.Start+1)-1), certain // an aborted return may have appended to a tail
}
