package tasks

import (
	"errors"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/follow/expiry"
	"tidemark/internal/mirror/tokafka/logcopy"
	"tidemark/internal/storage/batch"
)

// surveyAges finds out how old the records from an offset on are.
func (v *visit) surveyAges(s *writeback.Survey, local logcopy.Log, from types.Offset) error {
	now := v.env.Node.Now()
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

// skipExpired lets a copy continue if Kafka's retention has overtaken its verification, provided that those records were due.
func (v *visit) skipExpired(ret *meta.Return, c *logcopy.Copy, kafka, local logcopy.Log) error {
	if kafka.Start <= c.Verified.Next || c.Written.Next <= c.Verified.Next {
		return nil
	}
	due, err := v.dueBelow(ret, local)
	if err == nil && due > 0 && due+c.Plan.Map.Shift() >= kafka.Start {
		c.SkipExpired(kafka)
	}
	return err
}

// dueBelow returns the local offset below which Kafka may delete records. In an undo that is all of them, because
// the topic had that retention all along. A restore must keep every record.
func (v *visit) dueBelow(ret *meta.Return, local logcopy.Log) (types.Offset, error) {
	topic, here := v.env.Node.Image().Topic(v.ID)
	if !here || writeback.OperationOf(ret) == writeback.OpRestore {
		return 0, nil
	}
	settings := v.env.Config.Topic(topic.Record.Configs)
	switch {
	case !settings.Delete:
		return 0, nil
	case ret.IsUndoing() || ret.Topic(v.Topic).MayExpire:
		return local.End, nil
	}
	return logcopy.ExpiredBelow(local, retentionOf(settings), v.env.Node.Now())
}

// extensionOf returns what the outage before the partition's failover adds to its retention.
func (v *visit) extensionOf(r writeback.Retention, now types.Millis) types.Millis {
	rec, _ := v.env.Node.Image().Partition(v.ID, v.Partition)
	if rec == nil {
		return 0
	}
	outage := expiry.Outage(rec)
	return r.Extension(outage.From, outage.To, now)
}
