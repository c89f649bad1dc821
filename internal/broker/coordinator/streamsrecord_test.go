package coordinator

import (
	"reflect"
	"testing"

	"tidemark/internal/core/group"
	"tidemark/internal/core/group/streams"
)

func TestStreamsRecordsAreReadAsWrittenAndNotWhenTruncated(t *testing.T) {
	first, second := streams.Task{Subtopology: "0", Partition: 1}, streams.Task{Subtopology: "1"}
	pairs := []streams.Pair{{Key: "k", Value: "v"}}
	for kind, value := range map[int8]any{
		streams.KindEpoch:       &streams.Epoch{Epoch: 3, TopicHash: -7, Validated: 1, Standbys: 2},
		streams.KindProfile:     &streams.Profile{InstanceID: "i", Endpoint: streams.Endpoint{Host: "h", Port: 50_000}, Tags: pairs},
		streams.KindTargetEpoch: int32(3),
		streams.KindTarget:      streams.Tasks{first: streams.Active, second: streams.Standby},
		streams.KindPosition: &streams.Position{
			Epoch: 3, Previous: 2, State: streams.Unrevoked, Since: map[streams.Task]int32{first: 2},
			Assigned: streams.Tasks{second: streams.Standby}, Revoking: streams.Tasks{first: streams.Active},
		},
		streams.KindTopology: &streams.Topology{Subtopologies: []streams.Subtopology{{
			ID: "0", Sources: []string{"b", "a"}, RepartitionSinks: []string{"out"},
			Changelogs:         []streams.InternalTopic{{Name: "store", Configs: pairs}},
			RepartitionSources: []streams.InternalTopic{{Name: "in", Partitions: 2, ReplicationFactor: 3}},
			Copartitions:       []streams.Copartition{{Sources: []int16{1}, RepartitionSources: []int16{0}}},
		}}},
	} {
		want := group.StreamsRecord{Group: "g"}
		want.Kind, want.Value = kind, value
		key, encoded := encodeRecord(want)
		if got, err := decodeRecord(key, encoded, 0); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("type %d is read as %+v, %v", kind, got, err)
		}
		for n := range encoded {
			if _, err := decodeRecord(key, encoded[:n], 0); err == nil {
				t.Errorf("type %d is accepted with %d of %d bytes", kind, n, len(encoded))
			}
		}
	}
}
