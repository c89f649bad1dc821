package guest

import (
	"slices"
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
		if got := s.next(p, func() []takeover.Broker { return []takeover.Broker{{ID: 1}, {ID: 2}} }); got.Action != c.want {
			t.Errorf("%s: the step is %+v, want action %d", name, got, c.want)
		}
	}
}

func TestAnotherTopicKeepsItsReplicationFactor(t *testing.T) {
	type ids = []types.BrokerID
	const guest = takeover.Guest
	one, withStopped := []takeover.Broker{{ID: 1}}, []takeover.Broker{{ID: 1}, {ID: 2, IsStopped: true}}
	leaving := source.Move{Adding: ids{2}, Removing: ids{guest}}
	for name, c := range map[string]struct {
		state   takeover.State
		brokers []takeover.Broker
		move    source.Move
		want    takeover.Action
		target  ids
	}{
		"a stopped broker": {takeover.State{Leader: 1, Replicas: ids{1, guest}}, withStopped, source.Move{}, takeover.Assign, ids{1, 2}},
		"beside a stopped one": {takeover.State{Leader: guest, Replicas: ids{guest, 2}, ISR: ids{guest}}, withStopped, source.Move{},
			takeover.Assign, ids{1, 2}},
		"no other broker":   {takeover.State{Leader: guest, Replicas: ids{guest, 1}}, one, source.Move{}, takeover.Assign, ids{1, guest}},
		"in the last place": {takeover.State{Leader: 1, Replicas: ids{1, guest}}, one, source.Move{}, takeover.Wait, nil},
		"being replaced":    {takeover.State{Leader: 1, Replicas: ids{1, 2, guest}}, withStopped, leaving, takeover.Wait, nil},
		"leading meanwhile": {takeover.State{Leader: guest, Replicas: ids{1, 2, guest}, ISR: ids{guest, 1}}, withStopped, leaving,
			takeover.Elect, nil},
		"another return's": {takeover.State{Leader: guest, Epoch: 3, Replicas: ids{guest, 1}, ISR: ids{guest}}, withStopped, source.Move{},
			takeover.Wait, nil},
	} {
		tp := types.TopicPartition{Topic: "other"}
		s := &stepper{
			guest: &Guest{table: newTable()}, targets: map[types.TopicPartition]ids{},
			moves: map[types.TopicPartition]source.Move{tp: c.move},
		}
		p := s.guest.table.add(tp, types.TopicID{1})
		p.State = c.state
		if got := s.next(p, func() []takeover.Broker { return c.brokers }); got.Action != c.want || !slices.Equal(got.Brokers, c.target) {
			t.Errorf("%s: the step is %+v, want action %d with %v", name, got, c.want, c.target)
		}
	}
}
