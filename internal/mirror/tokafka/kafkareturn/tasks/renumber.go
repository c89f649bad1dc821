package tasks

import (
	"cmp"
	"errors"
	"fmt"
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

// openRenumbered opens the copies of the renumbered parts that the session does not have yet.
func (s *session) openRenumbered(env *host.Env, ret *meta.Return, parts []Part) (err error) {
	if s.renumberedID != ret.ID {
		s.renumberedID, s.renumbered = ret.ID, map[types.TopicPartition]*renumber.Copy{}
		if err := Tables(env).Prune(env.Node.Image); err != nil {
			env.Logger.Warn("cannot remove outdated offset tables", "err", err)
		}
	}
	for _, p := range parts {
		t, tp := ret.Topic(p.Topic), p.TopicPartition
		if !t.Renumber || s.renumbered[tp] != nil {
			continue
		}
		s.renumbered[tp], err = Tables(env).Open(ret.SeriesOf(t), t.ID, p.Partition, t.Partitions[p.Partition])
		if err != nil {
			return err
		}
		s.renumbered[tp].BatchBytes, s.renumbered[tp].Closed = s.copies[tp].BatchBytes, ret.ToSource != nil
	}
	return nil
}

// Range completes renumber.Kafka.
func (t *target) Range(start, end types.Offset) logcopy.Log { return t.kafkaLog(start, end) }

// committed returns the part of the open local log in which every transaction is decided.
func (v *visit) committed(local logcopy.Log) (renumber.Local, error) {
	l := v.partition.Log()
	if l == nil {
		return renumber.Local{}, log.ErrClosed
	}
	behind := v.Follower != nil || v.marks.LastStable < local.End
	local.End = v.marks.LastStable
	return renumber.Local{Log: local, Aborted: l.AbortedTxns, Behind: behind}, nil
}

// performRenumbered is perform for the tasks that copy a renumbered partition.
func (v *visit) performRenumbered(kind string, k *target, c *renumber.Copy) error {
	plan := k.ret.Topic(v.Topic).Partitions[v.Partition]
	if kind == Final || kind == Drain && v.Follower == nil {
		if err := v.awaitFinal(k.ret); err != nil {
			return err
		}
	}
	whole, err := v.openLocal()
	if kind == Close && errors.Is(err, halts.ErrDeletedHere) {
		return nil
	}
	if err != nil || kind == Final {
		v.result.Positions = []types.Offset{whole.End}
		return err
	}
	local, err := v.committed(whole)
	if err != nil {
		return err
	}
	if c.Closed {
		local.End, local.Behind = min(local.End, plan.Goal), local.End < plan.Goal
	}
	c.Progress = func() {
		r, shift := &v.result, plan.Map.Shift()
		r.Copied, r.Verified, r.End = max(c.Written, c.Verified)+shift, c.Verified+shift, v.presentEnd(k.ret)+shift
		r.DenseEnd, r.Records, r.Added = c.Table.End.Kafka, int64(c.Table.End.Kafka-plan.Begin)-c.Expired, c.Added
		v.publish()
	}
	defer c.Progress()
	return v.copyRenumbered(kind, k, c, local)
}

func (v *visit) copyRenumbered(kind string, k *target, c *renumber.Copy, local renumber.Local) error {
	kafka, err := v.settledLog()
	if err == nil && kafka.Start > c.Table.End.Kafka {
		local.Due, err = v.dueBelow(k.ret, local.Log)
	}
	if err == nil {
		err = c.Verify(kafka, local)
	}
	switch {
	case err != nil && !halts.IsPermanent(err):
		return err
	case kind == Close: // nothing is open at Kafka, and the next preview reports what does not fit
		return c.Table.Sync()
	case kind == Translate:
		if halts.Code(err) == logcopy.Mismatch { // an abort uses the result, which must not skip a record
			local.End = local.Start
		}
		var failed error
		v.result.Positions, failed = c.Translate(local, v.Positions)
		return cmp.Or(failed, err)
	case err != nil:
		return err
	}
	if k.ret.Topic(v.Topic).Partitions[v.Partition].Room > 0 {
		if err := c.Recount(kafka); err != nil {
			return err
		}
	}
	compared := local
	compared.Read = v.reader(&v.comparedBytes)
	v.readBack.verified = func() types.Offset { return c.Table.End.Kafka }
	v.readBack.verify = func(end types.Offset) error { return c.Verify(k.Range(0, max(end, c.Table.End.Kafka)), compared) }
	err = c.Extend(k, local)
	switch final := max(v.marks.LogEnd, v.FinalEnd); {
	case err != nil:
		return err
	case kind == Drain && c.Verified != final:
		return fmt.Errorf("the copy is complete up to offset %d here instead of %d", c.Verified, final)
	case kind == Drain || c.Closed:
		return c.Table.Sync()
	}
	return nil
}

// findTail sets a survey's Tail. The records that an aborted return has renumbered are not part of the tail,
// and if there are any, it returns their table.
func (v *visit) findTail(s *writeback.Survey, kafka, whole logcopy.Log) (_ *renumber.Table, err error) {
	history, err := v.history(s)
	if err != nil {
		return nil, err
	}
	if v.Series == "" || kafka.End <= v.Earlier.Begin {
		tail, err := logcopy.FindTail(kafka, whole, history)
		s.Tail, s.CommittedHere = tail.Offset, tail.CommittedHere
		return nil, err
	}
	local, closed := v.committed(whole)
	c, err := Tables(v.env).Open(v.Series, v.ID, v.Partition, *v.Earlier)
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
