package kafkastate

import (
	"context"
	"errors"
	"slices"
	"testing"

	"tidemark/internal/core/types"
	"tidemark/internal/protocol/source"
)

// offlineTopic is a Kafka whose share groups cannot be read on the topic "offline".
type offlineTopic struct{}

func (offlineTopic) GroupOffsets(context.Context, []string, bool) map[string]source.GroupOffsets {
	return map[string]source.GroupOffsets{}
}

func (offlineTopic) ShareOffsets(_ context.Context, groups []string, _ string) map[string]source.GroupOffsets {
	return map[string]source.GroupOffsets{groups[0]: {Unreadable: map[types.TopicPartition]error{{Topic: "offline"}: errors.New("no leader")}}}
}

func TestOnlyOperationsOnAnOfflineTopicWaitForItsShareGroups(t *testing.T) {
	for topic, waits := range map[string]bool{"offline": true, "online": false} {
		if err := FetchPositions(t.Context(), offlineTopic{}, []string{"g"}, []string{"g"},
			[]string{topic})["g"].Err; (err != nil) != waits {
			t.Errorf("%s: %v", topic, err)
		}
	}
}

func TestShareGroupsWithoutAStartOffsetAreNamed(t *testing.T) {
	groups := Groups{Share: []string{"a", "b"}, Offsets: map[string]source.GroupOffsets{
		"a": {Unstarted: []types.TopicPartition{{Topic: "kept"}}}, "b": {Unstarted: []types.TopicPartition{{Topic: "deleted"}}}}}
	if got := groups.UnstartedOn([]string{"deleted"}); !slices.Equal(got, []string{"b"}) {
		t.Errorf("got %q", got)
	}
}
