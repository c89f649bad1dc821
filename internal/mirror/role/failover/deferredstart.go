package failover

import (
	"tidemark/internal/core/types"
	"tidemark/internal/storage/log"
)

// applyDeferredStart repeats a deletion of the source, up to the partition's consistent point if it has one.
func applyDeferredStart(l *log.Log, start types.Offset, point *types.Offset) error {
	if start <= 0 || point == nil {
		return nil
	}
	reason := log.CutReason{
		Cause: log.CauseLogStart, Order: log.OrderedBySource, Note: "the source's log start", LeaderHighWatermark: types.NoOffset,
	}
	_, err := l.RaiseLogStart(min(start, *point, l.View().LogEnd), true, reason)
	return err
}
