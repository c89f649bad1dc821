package asguest

import (
	"testing"

	"tidemark/internal/core/types"
	"tidemark/internal/protocol/source"
)

func TestWhatCountsAsTakenBack(t *testing.T) {
	plan, id := testPlan(), types.TopicID{1}
	plan.Topic("old").Partitions[0].ProvedBy = []types.BrokerEpoch{1, 1}
	for name, c := range map[string]struct {
		at   source.Leadership
		want bool
	}{
		"the guest leads":      {source.Leadership{TopicID: id, Leader: guest, Epoch: 5, Replicas: ids{guest, 2, 1}}, false},
		"the guest has died":   {source.Leadership{TopicID: id, Leader: nobody, Epoch: 6, Replicas: ids{guest, 2, 1}}, false},
		"older metadata":       {source.Leadership{TopicID: id, Leader: 2, Epoch: 4, Replicas: ids{2, 1}}, false},
		"another topic":        {source.Leadership{Leader: 2, Epoch: 7, Replicas: ids{2, 1}}, false},
		"an unclean election":  {source.Leadership{TopicID: id, Leader: 2, Epoch: 7, Replicas: ids{guest, 2, 1}}, true},
		"its brokers are down": {source.Leadership{TopicID: id, Leader: nobody, Epoch: 9, Replicas: ids{2, 1}}, true},
	} {
		at := source.Assignments{Partitions: map[types.TopicPartition]source.Leadership{{Topic: "old"}: c.at}}
		if lost := takenBack(plan, at); len(lost) > 0 != c.want {
			t.Errorf("%s: got %v", name, lost)
		}
	}
}
