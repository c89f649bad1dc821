package tasks

import (
	"errors"

	"tidemark/internal/batch"
	"tidemark/internal/broker/mirror/logcopy"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/core/writeback"
)

// surveyAges finds out how old the records from an offset on are.
func (v *visit) surveyAges(s *writeback.Survey, local logcopy.Log, from types.Offset) error {
	now := v.env.Node.Now()
	s.FirstAt = now
	err := eachBatch(local, from, func(h *batch.Header, _ []byte) error {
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

// skipExpired lets a copy continue if Kafka's retention has overtaken its verification, provided that those records
// were due. An undo's are, because the topic had that retention all along. A restore must keep every record.
func (v *visit) skipExpired(ret *meta.Return, c *logcopy.Copy, kafka, local logcopy.Log) error {
	topic, here := v.env.Node.Image().Topic(v.ID)
	if !here || kafka.Start <= c.Verified.Next || c.Written.Next <= c.Verified.Next || writeback.OperationOf(ret) == writeback.OpRestore {
		return nil
	}
	settings := v.env.Config.Topic(topic.Record.Configs)
	if !settings.Delete {
		return nil
	}
	if !ret.IsUndoing() && !ret.Topic(v.Topic).MayExpire {
		due, err := logcopy.ExpiredBelow(local, retentionOf(settings), v.env.Node.Now())
		if err != nil || due+c.Plan.Map.Shift() < kafka.Start {
			return err
		}
	}
	c.SkipExpired(kafka)
	return nil
}
