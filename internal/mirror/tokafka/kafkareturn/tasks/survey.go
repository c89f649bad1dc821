package tasks

import (
	"tidemark/internal/config"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/kafkareturn/halts"
	"tidemark/internal/mirror/tokafka/logcopy"
	"tidemark/internal/mirror/tokafka/renumber"
)

// surveyAttempts bounds how often a survey starts over because retention has overtaken it.
const surveyAttempts = 3

// survey compares the two logs, and then either saves Kafka's tail or measures the backlog.
func (v *Visit) survey(save bool) error {
	for attempt := 1; ; attempt++ {
		local, err := v.OpenLocal()
		if err != nil {
			return err
		}
		err = v.surveyLog(local, save)
		if l := v.Replica.Log(); err == nil || l == nil || l.View().LogStart == local.Start || attempt == surveyAttempts {
			return err
		}
	}
}

func (v *Visit) surveyLog(local logcopy.Log, save bool) (err error) {
	s := &writeback.Survey{Start: local.Start, End: local.End, LogBytes: v.Marks.Size, At: v.Env.Node.Now()}
	var kafka logcopy.Log
	var renumbered *renumber.Table
	if t, plan := v.copying(); t != nil && v.Final != nil {
		kafka = v.surveyBeforeCopy(s, t, plan)
	} else if b := v.Bounds; b != nil {
		s.KafkaStart, s.KafkaEnd, s.Undecided = b.Start, b.High, b.Stable < b.End
		kafka = v.KafkaLog(b.Start, b.High)
		renumbered, err = v.findTail(s, kafka, local)
		if err != nil {
			return err
		}
		if err := v.findIdenticalAfterAbort(s, kafka, local); err != nil {
			return err
		}
		tail, err := logcopy.Measure(kafka, s.Tail)
		if err != nil {
			return err
		}
		s.TailRecords, s.TailBytes, s.TailTransactional = tail.Records, tail.Bytes, tail.Transactional
		s.Writers.Plain = tail.Records > 0
		if s.Undecided {
			if s.Blanks, err = logcopy.CountBlanks(local, s.Shared()); err != nil {
				return err
			}
		}
		if tail.Transactional && !save {
			if s.Writers, err = tailWriters(kafka, s.Tail); err != nil {
				return err
			}
		}
		s.Writers.Expired = v.Earlier == nil && s.Mirrored < s.KafkaStart // an aborted return's plan has that already
		rec, _ := v.Env.Node.Image().Partition(v.ID, v.Partition)
		if s.Mirrored > 0 && !s.CommittedHere && !save {
			if s.CommittedHere, err = v.isCommittedOnlyHere(rec, kafka, local, s.Mirrored); err != nil {
				return err
			}
		}
		if !s.CommittedHere && !save {
			s.CommittedHere, err = v.isPartlyCopied(s, kafka, local)
			if err != nil {
				return err
			}
		}
	}
	s.Expired = v.countExpired()
	if v.Result.Survey = s; save {
		return v.saveTail(s.Tail, s.KafkaEnd)
	}
	from := max(s.Shared(), local.Start)
	if v.Rebuild {
		from = local.Start
	} else if v.ForGuest {
		from = max(s.Identical, local.Start)
	}
	if s.Backlog, err = logcopy.Measure(local, from); err != nil || v.Final == nil {
		return err
	}
	return v.forecast(s, kafka, local, from, renumbered)
}

// forecast completes a survey whose backlog begins at an offset. renumbered is as findTail returns it.
func (v *Visit) forecast(s *writeback.Survey, kafka, local logcopy.Log, from types.Offset, renumbered *renumber.Table) (err error) {
	t, ok := v.Env.Node.Image().Topic(v.ID)
	if !ok {
		return halts.ErrDeletedHere
	}
	if err := countNewerGaps(s, local, from); err != nil {
		return err
	}
	if err := v.surveyOvertaken(s, kafka, local); err != nil {
		return err
	}
	if err := v.surveyContest(s); err != nil {
		return err
	}
	if err := v.surveyAges(s, local, from); err != nil {
		return err
	}
	s.HasSchemas, err = v.hasSchemas(local)
	if err != nil {
		return err
	}
	settings := v.Env.Config.Topic(t.Record.Configs)
	o := logcopy.Outlook{Here: RetentionOf(settings), Kafka: *v.Final, Now: v.Env.Node.Now(), From: from, Map: s.Map}
	o.BatchBytes, o.Extension = BatchBytes(settings), v.extensionOf(o.Here, o.Now)
	if len(s.Map) == 0 && s.KafkaStart < s.KafkaEnd {
		o.Identical = min(s.Mirrored, s.Tail)
	}
	stays := kafka
	if v.ForGuest { // the part that Kafka keeps is the same here
		stays, o.Map, o.Identical = local, nil, 0
		stays.End = from
	}
	forecast, err := logcopy.Forecast(stays, local, o)
	s.Forecast = &forecast
	if err == nil {
		forecast.Delivery, err = v.deliverySize(s, kafka, settings)
	}
	if v.ForGuest {
		return err
	}
	if err == nil && renumbered != nil {
		err = checkRenumberedStart(s, renumbered)
	}
	if err == nil && s.Backlog.Gaps > 0 && from == local.Start {
		forecast.Sparse, err = logcopy.FindSparse(local, o.Now)
	}
	if err == nil && s.Backlog.Gaps > 0 && from == local.Start && !s.Backlog.Transactional {
		forecast.PlainSparse, err = logcopy.FindPlainSparse(local)
	}
	if sparse := max(forecast.Sparse, forecast.PlainSparse); err == nil && sparse > 0 {
		forecast.Dense, err = logcopy.MeasureWork(local, sparse+1, o.BatchBytes)
	}
	return err
}

// countNewerGaps completes a survey whose backlog begins at an offset.
func countNewerGaps(s *writeback.Survey, local logcopy.Log, from types.Offset) (err error) {
	newer := s.Backlog
	if newer.Gaps > 0 && from < s.Shared() {
		newer, err = logcopy.Measure(local, s.Shared())
	}
	s.NewerGaps = newer.Gaps
	return err
}

// RetentionOf returns what a local topic keeps.
func RetentionOf(t config.Topic) writeback.Retention {
	return writeback.NewRetention(t.Compact, t.Delete, t.RetentionMs, t.RetentionBytes)
}
