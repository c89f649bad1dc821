package copytasks

import (
	"cmp"
	"errors"
	"fmt"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/kafkareturn/halts"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
	"tidemark/internal/mirror/tokafka/logcopy"
	"tidemark/internal/mirror/tokafka/renumber"
)

// openRenumbered opens the copies of the renumbered parts that are not open yet.
func (s *copies) openRenumbered(ret *meta.Return, parts []tasks.Part) (err error) {
	env := s.env
	if s.renumberedID != ret.ID {
		s.renumberedID, s.renumbered = ret.ID, map[types.TopicPartition]*renumber.Copy{}
		if err := tasks.Tables(env).Prune(env.Node.Image); err != nil {
			env.Logger.Warn("cannot remove outdated offset tables", "err", err)
		}
	}
	for _, p := range parts {
		t, tp := ret.Topic(p.Topic), p.TopicPartition
		if !t.Renumber || s.renumbered[tp] != nil {
			continue
		}
		s.renumbered[tp], err = tasks.Tables(env).Open(ret.SeriesOf(t), t.ID, p.Partition, t.Partitions[p.Partition])
		if err != nil {
			return err
		}
		s.renumbered[tp].BatchBytes, s.renumbered[tp].Closed = s.exact[tp].BatchBytes, ret.ToSource != nil
	}
	return nil
}

// Range completes renumber.Kafka.
func (t *target) Range(start, end types.Offset) logcopy.Log { return t.KafkaLog(start, end) }

// performRenumbered is perform for the tasks that copy a renumbered partition.
func (v copyVisit) performRenumbered(kind string, k *target, c *renumber.Copy) error {
	plan := k.ret.Topic(v.Topic).Partitions[v.Partition]
	if kind == Final || kind == Drain && v.Follower == nil {
		if err := v.AwaitFinal(k.ret); err != nil {
			return err
		}
	}
	whole, err := v.OpenLocal()
	if kind == tasks.Close && errors.Is(err, halts.ErrDeletedHere) {
		return nil
	}
	if err != nil || kind == Final {
		v.Result.Positions = []types.Offset{whole.End}
		return err
	}
	local, err := v.Committed(whole)
	if err != nil {
		return err
	}
	if c.Closed {
		local.End, local.Behind = min(local.End, plan.Goal), local.End < plan.Goal
	}
	c.IsTurnOver = v.IsTurnOver
	c.Progress = func() {
		r, shift := &v.Result, plan.Map.Shift()
		r.Copied, r.Verified, r.End = max(c.Written, c.Verified)+shift, c.Verified+shift, v.presentEnd(k.ret)+shift
		r.DenseEnd, r.Records, r.Added = c.Table.End.Kafka, int64(c.Table.End.Kafka-plan.Begin)-c.Expired, c.Added
		v.Publish()
	}
	defer c.Progress()
	return v.copyRenumbered(kind, k, c, local)
}

func (v copyVisit) copyRenumbered(kind string, k *target, c *renumber.Copy, local renumber.Local) error {
	kafka, err := v.SettledLog()
	if err == nil && kafka.Start > c.Table.End.Kafka {
		local.Due, err = v.dueBelow(k.ret, local.Log)
	}
	if err == nil {
		err = c.Verify(kafka, local)
	}
	switch {
	case err != nil && !halts.IsPermanent(err):
		return err
	case kind == tasks.Close: // nothing is open at Kafka, and the next preview reports what does not fit
		return c.Table.Sync()
	case kind == Translate:
		if halts.Code(err) == logcopy.Mismatch { // an abort uses the result, which must not skip a record
			local.End = local.Start
		}
		var failed error
		v.Result.Positions, failed = c.Translate(local, v.Positions)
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
	compared.Read = v.Reader(&v.ComparedBytes)
	v.ReadBack.Verified = func() types.Offset { return c.Table.End.Kafka }
	v.ReadBack.Verify = func(end types.Offset) error { return c.Verify(k.Range(0, max(end, c.Table.End.Kafka)), compared) }
	err = c.Extend(k, local)
	switch final := max(v.Marks.LogEnd, v.FinalEnd); {
	case err != nil:
		return err
	case kind == Drain && c.Verified != final:
		return fmt.Errorf("the copy is complete up to offset %d here instead of %d", c.Verified, final)
	case kind == Drain || c.Closed:
		return c.Table.Sync()
	}
	return nil
}
