package returnplan

import (
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/writeback"
)

func TestOnlyAPersonsDeletionDropsATruncatedTail(t *testing.T) {
	for name, isReplayed := range map[string]bool{"orders": false, "app-words-repartition": true} {
		s := newSite(writeback.Survey{Start: 100, End: 100, Tail: 50, KafkaEnd: 50, Mirrored: 50})
		s.Kafka.Topics = map[string]*KafkaTopic{name: s.Kafka.Topics["t"]}
		local := &s.Topics[0]
		local.Name, local.IsTrimmed = name, true
		local.Partitions[0].Tails = []Tail{
			{ID: "entry", Point: 50, FailedOverAt: 1, Writers: writeback.TailWriters{Plain: true}},
		}
		s.Known.Targets.Set(TargetQuestion{Topic: name}, s.target)
		s.request.Carry = []string{meta.CarryChanges}
		if got := s.plan().Return.Topics[0].Partitions[0].Truncated; len(got) > 0 != isReplayed {
			t.Errorf("%s: the replay gets %q", name, got)
		}
	}
}
