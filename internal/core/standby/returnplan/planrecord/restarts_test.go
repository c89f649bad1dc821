package planrecord

import (
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

func TestAContinuedTopicCanHaveAnotherID(t *testing.T) {
	topic := meta.ReturnTopic{Mode: meta.ModeContinue, ID: types.TopicID{1}, KafkaID: types.TopicID{1}}
	if hasOtherID(&topic) {
		t.Error("the mirrored topic has the same id")
	}
	topic.KafkaID = types.TopicID{2}
	if !hasOtherID(&topic) {
		t.Error("a topic that an aborted return has created has another id")
	}
}
