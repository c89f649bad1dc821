package guest

import (
	"testing"
	"time"

	"tidemark/internal/core/standby/takeover"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/source"
)

func TestTheSpareBrokerLeavesAnotherTopic(t *testing.T) {
	tp := types.TopicPartition{Topic: "other"}
	added := map[types.TopicPartition]source.Move{tp: {Adding: []types.BrokerID{takeover.Spare}}}
	for name, c := range map[string]struct {
		moves map[types.TopicPartition]source.Move
		since time.Duration
		want  takeover.Action
	}{
		"added long ago": {added, time.Hour, takeover.Cancel},
		"just cancelled": {nil, -time.Hour, takeover.Wait},
		"placed":         {nil, time.Hour, takeover.Assign},
	} {
		s := &stepper{guest: &Guest{table: newTable()}, moves: c.moves, targets: map[types.TopicPartition][]types.BrokerID{}}
		p := s.guest.table.add(tp, types.TopicID{1})
		p.State = takeover.State{Leader: 1, Replicas: []types.BrokerID{1, takeover.Spare}, ISR: []types.BrokerID{1}}
		p.spareAt = time.Now().Add(-c.since)
		if got := s.next(p, []source.Broker{{ID: 1}, {ID: 2}}); got.Action != c.want {
			t.Errorf("%s: the step is %+v, want action %d", name, got, c.want)
		}
	}
}
