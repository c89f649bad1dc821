package tasks

import (
	"errors"

	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/follow/expiry"
	"tidemark/internal/mirror/tokafka/logcopy"
	"tidemark/internal/storage/batch"
)

// surveyAges finds out how old the records from an offset on are.
func (v *Visit) surveyAges(s *writeback.Survey, local logcopy.Log, from types.Offset) error {
	now := v.Env.Node.Now()
	s.FirstAt = now
	err := logcopy.EachBatch(local, from, func(h *batch.Header, _ []byte) error {
		if h.IsControl() || h.RecordsCount == 0 {
			return nil
		}
		s.FirstAt = h.MaxTimestamp
		return errAllFound
	})
	if err != nil && !errors.Is(err, errAllFound) {
		return err
	}
	_, s.HasFuture, err = local.Index.OffsetForTimestamp(now+writeback.FutureMs, local.End)
	return err
}

// extensionOf returns what the outage before the partition's failover adds to its retention.
func (v *Visit) extensionOf(r writeback.Retention, now types.Millis) types.Millis {
	rec, _ := v.Env.Node.Image().Partition(v.ID, v.Partition)
	if rec == nil {
		return 0
	}
	outage := expiry.Outage(rec)
	return r.Extension(outage.From, outage.To, now)
}
