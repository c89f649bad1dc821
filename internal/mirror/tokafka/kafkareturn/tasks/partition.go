package tasks

import (
	"errors"
	"fmt"
	"math"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/config"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/tokafka/kafkareturn/halts"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
	"tidemark/internal/mirror/tokafka/logcopy"
	"tidemark/internal/protocol/source"
)

// mergedBytes bounds a batch that is merged from smaller ones.
const mergedBytes = 512 << 10

// attemptMs is the unit in which attempts are numbered by time. It is shorter than retryPause.
const attemptMs = 250

func newCopy(env *host.Env, ret *meta.Return, p Part) *logcopy.Copy {
	c := &logcopy.Copy{Plan: ret.Topic(p.Topic).Partitions[p.Partition], Producers: writeback.ProducersOf(ret.ID), BatchBytes: mergedBytes}
	c.FillerRecords = c.Plan.Sparse > 0 && ret.Fillers != writeback.FillersRemoved
	if c.FillerRecords && ret.Fillers != writeback.FillersWritten {
		c.Producers = c.Producers.Sparse()
	}
	if t, ok := env.Node.Image().Topic(p.ID); ok {
		settings := env.Config.Topic(t.Record.Configs)
		c.Compacted, c.BatchBytes = settings.Compact, batchBytes(settings)
	}
	return c
}

func batchBytes(t config.Topic) int {
	return min(mergedBytes, int(t.MaxMessageBytes)/2, int(t.SegmentBytes)/2)
}

// perform does a driver's task for one partition.
func (v *visit) perform(kind string, ret *meta.Return, s *session) error {
	topic, c := ret.Topic(v.Topic), s.copies[v.TopicPartition]
	gone := v.bounds == nil || v.view.Topics[v.Topic].ID != topic.KafkaID
	switch {
	case gone && (kind == Close || ret.Phase == meta.ReturnAborting), v.bounds == nil && kind == Save && c.Plan.End == 0:
		return nil
	case gone && ret.ToSource != nil && v.isStale(topic.KafkaID):
		return errors.New("the source's brokers do not agree on the topic yet")
	case gone && ret.ToSource != nil:
		return halts.ErrTopicReplaced
	case v.bounds == nil:
		return errors.New("the partition is missing at Kafka")
	case gone:
		return errors.New("the topic at Kafka is not the one in the plan; if it was recreated, abort the return")
	}
	switch kind {
	case Guard:
		return v.guard(topic.Partitions[v.Partition])
	case Deliver:
		return v.deliver(topic, ret.DeliversInOrder())
	case Verify:
		defer v.noteUncopiedEpoch()
	case Drain:
		v.result.NextEpoch = v.view.Topics[v.Topic].Partitions[v.Partition].LeaderEpoch + 1
	}
	k := newTarget(v, ret, c.Producers)
	if topic.Renumber && kind != Save && kind != Archive {
		return v.performRenumbered(kind, k, s.renumbered[v.TopicPartition])
	}
	c.Pipelined = ret.Pipelined
	c.Attempt = int32(min(max(0, v.env.Node.Now()-ret.StartedAt)/attemptMs, math.MaxInt32))
	c.Progress = func() {
		r := &v.result
		r.Copied, r.Verified = c.Position()
		r.End, r.Records, r.Added = v.presentEnd(ret)+c.Plan.Map.Shift(), c.Records, c.Added
		r.BacklogGaps = c.BacklogGaps
		v.publish()
	}
	if kind == Drain {
		if err := v.awaitFinal(ret); err != nil {
			return err
		}
	}
	local, err := v.openLocal()
	switch {
	case kind == Close && errors.Is(err, halts.ErrDeletedHere):
		return c.AbortOpen(k)
	case err != nil:
		return err
	case kind == Save:
		return v.save(topic.Mode, c.Plan, local, renumberedBy(ret, topic))
	case kind == Archive:
		return v.archive(topic, c.Plan, local)
	}
	if ret.IsUndoing() && kind != Close && c.Plan.Trim < min(local.Start, c.Plan.Goal) { // the copy would fill them as empty
		return halts.Outdatedf("the standby no longer has offsets %d to %d of the deleted topic", c.Plan.Trim, local.Start-1)
	}
	if ret.ToSource != nil { // records that follow the restored ones do no harm
		local.End, v.marks.LastStable, v.marks.HighWatermark = c.Plan.Goal, min(v.marks.LastStable, c.Plan.Goal), c.Plan.Goal
		if b := *v.bounds; b.High >= c.Plan.Goal {
			b.High, b.End, v.bounds = c.Plan.Goal, c.Plan.Goal, &b
		}
	}
	defer c.Progress()
	return v.copy(kind, k, c, local)
}

// noteUncopiedEpoch follows a round, which copies up to the last stable offset that it has found at its start.
func (v *visit) noteUncopiedEpoch() {
	if v.marks.History != nil {
		v.result.UncopiedEpoch, _ = v.marks.History.EpochForOffset(v.marks.LastStable)
	}
}

// presentEnd returns how far the local log is to be copied. A return's grows during the task.
func (v *visit) presentEnd(ret *meta.Return) types.Offset {
	if ret.ToSource == nil && v.partition != nil {
		if marks, open := v.partition.View(); open {
			return marks.HighWatermark
		}
	}
	return v.marks.HighWatermark
}

// isStale reports whether the view may have missed a topic with this id, because a broker's metadata lagged.
func (v *visit) isStale(id types.TopicID) bool {
	for range 3 {
		host.Sleep(v.ctx, halts.RetryPause)
		if view, err := kafkastate.ReadView(v.ctx, v.client, []string{v.Topic}); err != nil ||
			view.Topics[v.Topic] != nil && view.Topics[v.Topic].ID == id {
			return true
		}
	}
	return false
}

func (v *visit) copy(kind string, k *target, c *logcopy.Copy, local logcopy.Log) error {
	kafka, err := v.settledLog()
	if err != nil {
		return err
	}
	if err := v.skipExpired(k.ret, c, kafka, local); err != nil {
		return err
	}
	switch kind {
	case Close:
		return c.Close(k, kafka, local, v.marks.LastStable)
	case Sparse:
		return c.WriteSparse(k, kafka, local)
	case Clean:
		v.result.Cleaned, err = c.Clean(k, kafka, local)
		if v.result.Cleaned && c.Plan.PlainFillers {
			v.result.Cleaned, err = v.areFollowersClean(c, kafka)
		}
		return err
	}
	if err := c.Resume(k, kafka, local); err != nil || kind == Pad {
		return err
	}
	compared := local
	compared.Read = v.reader(&v.comparedBytes)
	v.readBack.verified = func() types.Offset { return c.Verified.Next }
	v.readBack.verify = func(stored types.Offset) error {
		err := c.Verify(k, v.kafkaLog(kafka.Start, stored), compared)
		if source.CodeOf(err) == errcode.OffsetOutOfRange { // skipExpired decides once the writes are complete
			return nil
		}
		return err
	}
	decided := local
	decided.End = v.marks.LastStable
	if err := c.Write(k, decided); err != nil {
		return err
	}
	if kind == Copy {
		return v.readBack.finish(c.Written.Next)
	}
	kafka.End = c.Written.Next
	if err := c.Verify(k, kafka, local); err != nil {
		return err
	}
	if want := local.End + c.Plan.Map.Shift(); kind == Drain && c.Verified.Clean != want {
		return &logcopy.Stop{Reason: logcopy.Mismatch, Detail: fmt.Sprintf("Kafka's log is complete up to offset %d instead of %d", c.Verified.Clean, want)}
	}
	return nil
}

// areFollowersClean reports whether Kafka's followers have removed the filler records too. Each replica compacts by
// itself, and consumers would get fillers outside transactions.
func (v *visit) areFollowersClean(c *logcopy.Copy, kafka logcopy.Log) (bool, error) {
	all, _, err := v.client.Leaderships(v.ctx, []string{v.Topic})
	if err != nil {
		return false, err
	}
	at := all[v.TopicPartition]
	if len(at.InSync) < len(at.Replicas) {
		return false, errors.New("every replica at Kafka must be in sync, so that it removes the placeholder records")
	}
	for _, follower := range at.InSync {
		if follower == v.view.Leader(v.TopicPartition) {
			continue
		}
		kafka.Read = func(from types.Offset) ([]byte, error) {
			read, err := v.readReplica(follower, from, c.Plan.Sparse, nil)
			return read.Batches, err
		}
		if next, err := c.FindFillers(kafka, kafka.Start); err != nil || next < c.Plan.Sparse {
			return false, err
		}
	}
	return true, nil
}

// awaitFinal waits briefly until the local log is fenced, replicated and free of open transactions.
func (v *visit) awaitFinal(ret *meta.Return) error {
	if _, err := v.openLocal(); err != nil {
		return err
	}
	for began := clock.Now(v.ctx); ; {
		err := v.partition.Do(v.ctx, func(o host.Owned) error {
			if rec, _ := o.Record(); !IsFenced(rec, ret) || o.Log() == nil || !o.Leading() {
				return errors.New("it is not fenced here yet")
			}
			if marks := o.Log().View(); marks.LastStable < marks.LogEnd {
				return fmt.Errorf("offset %d here is not yet replicated, or is in an open transaction", marks.LastStable)
			}
			return nil
		})
		if err == nil || clock.Since(v.ctx, began) > servingTimeout || !host.Sleep(v.ctx, 10*time.Millisecond) {
			return err
		}
	}
}
