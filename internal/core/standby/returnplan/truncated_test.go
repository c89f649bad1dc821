package returnplan_test

import (
	"slices"
	"strings"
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

func TestAReturnIsBlockedWhileAMissedReplicaCanBringItsTailBack(t *testing.T) {
	for name, c := range map[string]struct {
		kafkaEnd    types.Offset
		inSync      int
		offline     []string
		isTruncated bool
		blocks      bool
	}{
		"it is out of sync":            {kafkaEnd: 50, inSync: 1, blocks: true},
		"it is down, and still listed": {kafkaEnd: 50, inSync: 2, offline: []string{"t-0"}, blocks: true},
		"it follows the leader":        {kafkaEnd: 50, inSync: 2},
		"it was truncated":             {kafkaEnd: 50, inSync: 1, isTruncated: true},
		"the leader has the tail too":  {kafkaEnd: 60, inSync: 1},
	} {
		s := newSite(writeback.Survey{End: 100, Tail: 50, KafkaEnd: c.kafkaEnd, Mirrored: 50})
		s.Kafka.Access = map[string]Access{"t": {
			Replicas: 2, Placement: map[int32][]types.BrokerID{0: {1, 2}},
			InSync: []ReplicaCount{{InSync: c.inSync, Replicas: 2}}, Offline: c.offline,
		}}
		s.Mirror.Truncated = []meta.TruncatedBroker{{Broker: 1, Finished: true, Replicas: 1}}
		if c.isTruncated {
			s.Mirror.Truncated = append(s.Mirror.Truncated, meta.TruncatedBroker{Broker: 2, Finished: true, Replicas: 1})
		}
		s.request.Append = []string{"t"}
		blockers := s.plan().Preview.Blockers
		namesBroker := func(text string) bool { return strings.HasSuffix(text, "if a broker is gone: 2.") }
		if slices.ContainsFunc(blockers, namesBroker) != c.blocks {
			t.Errorf("%s: the blockers are %q", name, blockers)
		}
	}
}
