package tasks

import (
	"cmp"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/tokafka/kafkareturn/halts"
	"tidemark/internal/mirror/tokafka/logcopy"
	"tidemark/internal/mirror/tokafka/renumber"
	"tidemark/internal/storage/log"
)

// Tables returns a node's offset tables.
func Tables(env *host.Env) renumber.Store { return renumber.Store{FS: env.FS, Dir: env.RenumberedDir} }

// Committed returns the part of the open local log in which every transaction is decided.
func (v *Visit) Committed(local logcopy.Log) (renumber.Local, error) {
	l := v.Replica.Log()
	if l == nil {
		return renumber.Local{}, log.ErrClosed
	}
	behind := v.Follower != nil || v.Marks.LastStable < local.End
	local.End = v.Marks.LastStable
	return renumber.Local{Log: local, Aborted: l.AbortedTxns, Behind: behind}, nil
}

// findTail sets a survey's Tail. The records that an aborted return has renumbered are not part of the tail,
// and if there are any, it returns their table.
func (v *Visit) findTail(s *writeback.Survey, kafka, whole logcopy.Log) (_ *renumber.Table, err error) {
	history, err := v.history(s, kafka, whole)
	if err != nil {
		return nil, err
	}
	if v.Series == "" || kafka.End <= v.Earlier.Begin {
		tail, err := logcopy.FindTail(kafka, whole, history)
		s.Tail, s.CommittedHere = tail.Offset, tail.CommittedHere
		if v.ForGuest && !history.Returned {
			s.Identical = min(s.Tail, history.Trusted)
		}
		return nil, err
	}
	local, closed := v.Committed(whole)
	c, err := Tables(v.Env).Open(v.Series, v.ID, v.Partition, *v.Earlier)
	if err = cmp.Or(closed, err); err != nil {
		return nil, err
	}
	c.Table.ReadOnly = true
	err = c.Verify(kafka, local)
	if err != nil && !halts.Spoils(halts.Code(err)) {
		return nil, err
	}
	s.Renumbered, s.Spoiled = true, err != nil
	s.Tail, err = c.OwnEnd(kafka, c.Table.End.Kafka)
	s.Map = append(slices.Clone(s.Map), meta.OffsetShift{Above: v.Earlier.From(), From: c.Verified, To: s.Tail})
	return c.Table, err
}

// checkRenumberedStart notes if Kafka has deleted records of an aborted return that are still kept here.
func checkRenumberedStart(s *writeback.Survey, table *renumber.Table) error {
	at, err := table.Translate([]types.Offset{s.Forecast.Kept})
	s.Spoiled = s.Spoiled || at[0] < s.KafkaStart
	return err
}

// renumberedBy returns the producers with which an aborted return has renumbered Kafka's topic, or 0.
func renumberedBy(ret *meta.Return, topic *meta.ReturnTopic) writeback.Producers {
	for _, t := range ret.Earlier {
		if t.Renumber && t.KafkaID == topic.KafkaID {
			return writeback.ProducersOf(t.Series)
		}
	}
	return 0
}
