package guest

import (
	"testing"

	"tidemark/internal/broker/coordinator/transactions"
	"tidemark/internal/core/standby/takeover"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/source"
)

func TestTheSpareBrokerLeavesAnotherTopic(t *testing.T) {
	for name, c := range map[string]struct {
		topic  string
		adding []types.BrokerID
		want   takeover.Action
	}{
		"added":     {transactions.StateTopic, []types.BrokerID{takeover.Spare}, takeover.Cancel},
		"cancelled": {transactions.StateTopic, nil, takeover.Wait},
		"placed":    {"other", nil, takeover.Assign},
	} {
		tp := types.TopicPartition{Topic: c.topic}
		s := &stepper{
			guest: &Guest{table: newTable()}, targets: map[types.TopicPartition][]types.BrokerID{},
			moves: map[types.TopicPartition]source.Move{tp: {Adding: c.adding}},
		}
		p := s.guest.table.add(tp, types.TopicID{1})
		p.State = takeover.State{Leader: 1, Replicas: []types.BrokerID{1, takeover.Spare}, ISR: []types.BrokerID{1}}
		if got := s.next(p, []source.Broker{{ID: 1}, {ID: 2}}); got.Action != c.want {
			t.Errorf("%s: the step is %+v, want action %d", name, got, c.want)
		}
	}
}
