package localstate

import (
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
)

func TestOffsetsFollowALaterStagedState(t *testing.T) {
	offsets := []meta.RestoredOffset{{Group: "old.app", Topic: "old.in", Offset: 5},
		{Group: "old.other", Topic: "old.in", Offset: 3}}
	topic := meta.ReturnTopic{
		Name: "old.in", Partitions: make([]meta.ReturnPartition, 1), Past: &meta.PastTopic{Of: "in", Ends: []types.Offset{9}},
	}
	FollowStaged(&meta.Return{Topics: []meta.ReturnTopic{topic}, ToSource: &meta.ToSource{Offsets: offsets}},
		[]status.RestoredGroup{{Of: "app", Offsets: []status.PastOffset{{Topic: "in", Offset: 8}}}})
	if offsets[0].Offset != 8 || offsets[1].Offset != 3 {
		t.Errorf("%+v", offsets)
	}
}
