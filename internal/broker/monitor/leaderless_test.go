package monitor

import (
	"slices"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/testkit/mirrortest"
)

func TestLeaderlessFollowsChanges(t *testing.T) {
	node := mirrortest.NewNode(t, 1)
	node.Put(t, node.Image().Keys().Name("t"), meta.NameRecord{ID: mirrortest.TopicID}.Encode())
	base := node.Image()
	stored := slices.Collect(base.Partitions())[0]
	broker := &meta.Broker{ID: 1, CreateRevision: 11, Record: &meta.BrokerRecord{ID: 1}}
	led := &meta.Partition{ID: stored.ID, Record: &meta.PartitionRecord{Replicas: []types.BrokerID{1}, Leader: 1, LeaderBrokerEpoch: 11}}
	lost := &meta.Partition{ID: stored.ID, Record: &meta.PartitionRecord{Replicas: []types.BrokerID{1}, Leader: types.NoBroker}}
	restarted := &meta.Broker{ID: 1, CreateRevision: 12, Record: broker.Record}
	for name, change := range map[string]struct {
		image *meta.Image
		delta meta.Delta
	}{
		"a partition loses its leader": {base.With(lost, broker), meta.Delta{Partitions: []meta.Change[meta.Partition]{{Old: led, New: lost}}}},
		"the leader registers again":   {base.With(led, restarted), meta.Delta{Brokers: []meta.Change[meta.Broker]{{Old: broker, New: restarted}}}},
	} {
		var l Leaderless
		if list := l.List(func() *meta.Image { return base.With(led, broker) }); len(list) != 0 {
			t.Fatalf("before %s: %+v", name, list)
		}
		l.ImageChanged(change.image, change.delta)
		if list := l.List(func() *meta.Image { return change.image }); len(list) != 1 {
			t.Errorf("%s: %+v", name, list)
		}
	}
}
