package catalog

import (
	"testing"

	"tidemark/internal/core/group"
	"tidemark/internal/core/standby/restorepoint"
	"tidemark/internal/core/types"
)

func TestARewoundShareGroupStaysOne(t *testing.T) {
	id := PartitionID{Topic: types.TopicID{1}}
	p := Point{
		Groups:        map[string]*Group{"workers": {Offsets: []Offset{{Partition: id, Offset: 9, Metadata: group.ShareStart}}}},
		Partitions:    map[PartitionID]Partition{id: {Position: Position{Start: 3, End: 10}}},
		groupsChanged: map[int32]types.Millis{0: 200},
	}
	p.RewindGroups(&Point{}, 100, []restorepoint.Stored{{ID: id.Topic}})
	if got := p.Groups["workers"].Offsets[0]; got.Offset != 3 || got.Metadata != group.ShareStart {
		t.Errorf("%+v", got)
	}
}
