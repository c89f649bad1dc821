package driving

import (
	"slices"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/types"
)

func TestAnAbortLeavesStartOffsetsThatTheCutoverDidNotWrite(t *testing.T) {
	at := func(group string, offset types.Offset) meta.RestoredOffset {
		return meta.RestoredOffset{Group: group, Topic: "t", Offset: offset}
	}
	atKafka := []meta.RestoredOffset{at("consumer", 7), at("share-acknowledged", 7), at("share-moved", 9), at("share-untouched", 3)}
	moved := []meta.RestoredOffset{at("consumer", 9), at("share-acknowledged", 9), at("share-moved", 9), at("share-untouched", 9)}
	old := []meta.RestoredOffset{at("share-untouched", 3)}
	committed, uncertain := cutoverOffsets(atKafka, moved, old, []string{"share-acknowledged", "share-moved", "share-untouched"})
	if !slices.Equal(planrecord.GroupsOf(committed), []string{"consumer", "share-moved"}) ||
		!slices.Equal(uncertain, []string{"share-acknowledged"}) {
		t.Errorf("undoes %v, and reports %q", committed, uncertain)
	}
}
