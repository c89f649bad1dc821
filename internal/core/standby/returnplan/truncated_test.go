package returnplan_test

import (
	"testing"

	"tidemark/internal/core/meta"
	. "tidemark/internal/core/standby/returnplan"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
)

func TestATailThatPrecedesADeletionIsKeptForAReview(t *testing.T) {
	for _, c := range []struct {
		topic        string
		deletedBelow types.Offset
		want         string
	}{
		{"orders", 0, meta.ReplayAll}, // retention has moved the log start
		{"orders", 49, meta.ReplayAll},
		{"orders", 50, meta.ReplayReview},
		{"app-words-repartition", 100, meta.ReplayAll},
	} {
		s := newSite(writeback.Survey{Start: 100, End: 100, Tail: 50, KafkaEnd: 50, Mirrored: 50})
		s.Kafka.Topics = map[string]*KafkaTopic{c.topic: s.Kafka.Topics["t"]}
		s.Topics[0].Name = c.topic
		local := &s.Topics[0].Partitions[0]
		local.DeletedBelow = c.deletedBelow
		local.Tails = []Tail{{ID: "entry", Point: 50, Writers: writeback.TailWriters{Plain: true}}}
		s.Known.Targets.Set(TargetQuestion{Topic: c.topic}, s.target)
		s.request.Carry = []string{meta.CarryChanges}
		got := s.plan().Return.Topics[0]
		if len(got.Partitions[0].Truncated) != 1 || got.Replay.Scope != c.want {
			t.Errorf("%+v: the replay gets %q, as %s", c, got.Partitions[0].Truncated, got.Replay.Scope)
		}
	}
}

func TestOnlyATailThatTheLeaderLacksCanComeBack(t *testing.T) {
	for kafkaEnd, warns := range map[types.Offset]bool{50: true, 60: false} {
		s := newSite(writeback.Survey{End: 100, Tail: 50, KafkaEnd: kafkaEnd, Mirrored: 50})
		s.Kafka.Access = map[string]Access{"t": {Replicas: 1, Placement: map[int32][]types.BrokerID{0: {1}}}}
		s.Mirror.Truncated = []meta.TruncatedBroker{{Broker: 1, Finished: true, Replicas: 1, LeftCount: 1}}
		s.request.Append = []string{"t"}
		if got := finding(s.plan(), "missed-brokers"); (got != "") != warns {
			t.Errorf("Kafka ends at %d, and the warning is %q", kafkaEnd, got)
		}
	}
}
