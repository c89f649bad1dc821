package restore

import (
	"testing"

	"tidemark/internal/core/standby/restorepoint"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/history"
)

func TestADeletedOffsetCountsOnlyForItsOwnTopic(t *testing.T) {
	id, earlier := types.TopicID{1}, types.TopicID{2}
	p := plan{topics: []plannedTopic{{Topic: history.Topic{ID: id, Name: "in"}}}}
	offsets := groupOffsets{
		"lingering": {{Topic: "in", TopicID: id, Offset: 5}}, "recreated": {{Topic: "in", TopicID: earlier, Offset: 5}},
	}
	p.setTransactionalOffsets(restorepoint.Choice{Topics: map[types.TopicID]*restorepoint.Topic{id: {Offsets: []restorepoint.Offset{
		{Group: "lingering", Offset: 9, Absent: true}, {Group: "recreated", Offset: 9, Absent: true},
		{Group: "gone", Offset: 9, Absent: true}, {Group: "unpolled", Offset: 9},
	}}}}, offsets)
	if offsets["lingering"][0].Offset != 9 || offsets["recreated"][0].TopicID != earlier || len(offsets["gone"]) > 0 ||
		offsets["unpolled"][0].Offset != 9 {
		t.Errorf("%+v", offsets)
	}
}
