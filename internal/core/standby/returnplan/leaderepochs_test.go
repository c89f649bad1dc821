package returnplan_test

import (
	"strings"
	"testing"

	. "tidemark/internal/core/standby/returnplan"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
)

func TestWhenAKeptTopicGetsElections(t *testing.T) {
	for name, c := range map[string]struct {
		inSync, replicas int
		epoch            types.LeaderEpoch
		obstacle         string
	}{
		"three replicas":       {3, 3, 5, ""},
		"one replica":          {1, 1, 5, "needs a second replica"},
		"one in-sync replica":  {1, 3, 5, "needs a second in-sync replica"},
		"too high local epoch": {3, 3, writeback.MaxElections + 1, "mirror.promotion.step"},
	} {
		s := newSite(prefix)
		s.Clients.Move = true
		s.Topics[0].Partitions[0].Epoch = c.epoch
		counts := []ReplicaCount{{InSync: c.inSync, Replicas: c.replicas}}
		s.Kafka.Access = map[string]Access{"t": {Replicas: int16(c.replicas), InSync: counts}}
		result := s.plan()
		raises, warning := result.Return.Topics[0].RaisesEpochs, finding(result, "hidden-epochs")
		if raises != (c.obstacle == "") || raises != (warning == "") || !strings.Contains(warning, c.obstacle) {
			t.Errorf("%s: raises the epochs: %t, and warns %q", name, raises, warning)
		}
	}
}

func TestACordonedBrokerPreventsTheElectionsOfItsTopics(t *testing.T) {
	open, cordoned := LogDir{Free: 1 << 40}, LogDir{Free: 1 << 40, IsCordoned: true}
	for name, c := range map[string]struct {
		brokers map[types.BrokerID][]LogDir
		raises  bool
	}{
		"a replica's broker":       {map[types.BrokerID][]LogDir{2: {cordoned}}, false},
		"one of its directories":   {map[types.BrokerID][]LogDir{2: {cordoned, open}}, true},
		"a broker without replica": {map[types.BrokerID][]LogDir{3: {cordoned}}, true},
	} {
		s := newSite(prefix)
		s.Clients.Move = true
		s.Kafka.Access = map[string]Access{"t": {
			Replicas: 2, InSync: []ReplicaCount{{InSync: 2, Replicas: 2}}, Placement: map[int32][]types.BrokerID{0: {1, 2}},
		}}
		s.Known.Space.Set(SpaceQuestion{}, Space{Brokers: c.brokers})
		result := s.plan()
		raises, warning := result.Return.Topics[0].RaisesEpochs, finding(result, "hidden-epochs")
		if raises != c.raises || raises == strings.Contains(warning, "cordoned") {
			t.Errorf("%s: raises the epochs: %t, and warns %q", name, raises, warning)
		}
	}
}
