package tasks

import (
	"errors"
	"fmt"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/config"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/tokafka/kafkareturn/halts"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
	"tidemark/internal/mirror/tokafka/logcopy"
)

// BatchBytes bounds the merged batches of a topic.
func BatchBytes(t config.Topic) int {
	return min(logcopy.MergedBytes, int(t.MaxMessageBytes)/2, int(t.SegmentBytes)/2)
}

// perform does a driver's task for one partition.
func (v *Visit) perform(kind string, ret *meta.Return, copier Copier) error {
	topic := ret.Topic(v.Topic)
	gone := v.Bounds == nil || v.View.Topics[v.Topic].ID != topic.KafkaID
	switch {
	case gone && (kind == Close || ret.Phase == meta.ReturnAborting),
		v.Bounds == nil && kind == Save && topic.Partitions[v.Partition].End == 0:
		return nil
	case gone && ret.ToSource != nil && v.isStale(topic.KafkaID):
		return errors.New("the source's brokers do not agree on the topic yet")
	case gone && ret.ToSource != nil:
		return halts.ErrTopicReplaced
	case v.Bounds == nil:
		return errors.New("the partition is missing at Kafka")
	case gone:
		return errors.New("the topic at Kafka is not the one in the plan; if it was recreated, abort the return")
	}
	switch kind {
	case Guard:
		return v.guard(topic.Partitions[v.Partition])
	case Deliver:
		return v.deliver(topic, ret.DeliversInOrder())
	case Save:
		local, err := v.OpenLocal()
		if err != nil {
			return err
		}
		return v.save(topic.Mode, topic.Partitions[v.Partition], local, renumberedBy(ret, topic), wasCutEarlier(ret, topic, v.Partition))
	}
	return copier.Perform(kind, ret, v)
}

// isStale reports whether the view may have missed a topic with this id, because a broker's metadata lagged.
func (v *Visit) isStale(id types.TopicID) bool {
	for range 3 {
		host.Sleep(v.Ctx, halts.RetryPause)
		if view, err := kafkastate.ReadView(v.Ctx, v.Client, []string{v.Topic}); err != nil ||
			view.Topics[v.Topic] != nil && view.Topics[v.Topic].ID == id {
			return true
		}
	}
	return false
}

// AwaitFinal waits briefly until the local log is fenced, replicated and free of open transactions.
func (v *Visit) AwaitFinal(ret *meta.Return) error {
	if _, err := v.OpenLocal(); err != nil {
		return err
	}
	for began := clock.Now(v.Ctx); ; {
		err := v.Replica.Do(v.Ctx, func(o host.Owned) error {
			if rec, _ := o.Record(); !IsFenced(rec, ret) || o.Log() == nil || !o.Leading() {
				return errors.New("it is not fenced here yet")
			}
			if marks := o.Log().View(); marks.LastStable < marks.LogEnd {
				return fmt.Errorf("offset %d here is not yet replicated, or is in an open transaction", marks.LastStable)
			}
			return nil
		})
		if err == nil || clock.Since(v.Ctx, began) > servingTimeout || !host.Sleep(v.Ctx, 10*time.Millisecond) {
			return err
		}
	}
}
