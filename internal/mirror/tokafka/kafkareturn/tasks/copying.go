package tasks

import (
	"errors"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/mirror/tokafka/logcopy"
	"tidemark/internal/protocol/source"
)

// copying returns the plans under which a return in progress writes the partition, or nil twice.
func (v *Visit) copying() (*meta.ReturnTopic, *meta.ReturnPartition) {
	for e := range v.Env.Node.Image().Mirrors() {
		ret := e.Record.WithFollower().Return
		if t := ret.Topic(v.Topic); ret.Active() && t != nil && t.ID == v.ID && int(v.Partition) < len(t.Partitions) {
			return t, &t.Partitions[v.Partition]
		}
	}
	return nil, nil
}

// surveyBeforeCopy completes the survey of a partition that is being copied, for an amendment of its settings. Kafka's log
// counts as ending where the copy began. The copy verifies the rest, so nothing is compared.
func (v *Visit) surveyBeforeCopy(s *writeback.Survey, t *meta.ReturnTopic, plan *meta.ReturnPartition) (kafka logcopy.Log) {
	if v.ForGuest { // only the guest may lead it, and that serves no consumers
		s.KafkaStart, s.KafkaEnd, s.Tail, s.Identical = min(plan.KafkaStart, plan.Begin), plan.Begin, plan.Begin, plan.Begin
		return kafka
	}
	if t.Recreates() || v.Bounds == nil {
		return kafka
	}
	s.KafkaStart, s.KafkaEnd, s.Tail, s.Map = min(v.Bounds.Start, plan.Begin), plan.Begin, plan.Begin, plan.Map
	return v.KafkaLog(s.KafkaStart, s.KafkaEnd)
}

// toleratesGuest reports whether a guest leads the partition, and the task can do without Kafka's log.
func (v *Visit) toleratesGuest() bool {
	if !errors.Is(v.Bounds.Err, source.ErrGuest) {
		return false
	}
	t, _ := v.copying()
	return t != nil && (v.Kind == Deliver || v.Kind == Survey && v.Final != nil)
}
