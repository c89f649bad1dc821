package writeback

import (
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

func TestDeletedAtKafka(t *testing.T) {
	appended := meta.OffsetMap{{Above: 10, From: 10, To: 13}}
	for name, c := range map[string]struct {
		survey         Survey
		start, certain types.Offset
	}{
		"before the tail":       {Survey{Start: 8, Tail: 10, KafkaEnd: 13}, 8, 8},
		"up to the tail":        {Survey{Start: 10, Tail: 10, KafkaEnd: 13}, 13, 10},
		"past the tail":         {Survey{Start: 11, Tail: 10, KafkaEnd: 13}, 13, 13},
		"up to an earlier tail": {Survey{Start: 10, Tail: 20, KafkaEnd: 20, Map: appended}, 13, 10},
		"past an earlier tail":  {Survey{Start: 12, Tail: 20, KafkaEnd: 20, Map: appended}, 15, 15},
	} {
		if start, certain := c.survey.DeletedAtKafka(); start != c.start || certain != c.certain {
			t.Errorf("%s: got %d and %d, want %d and %d", name, start, certain, c.start, c.certain)
		}
	}
}

func TestStartAtFailoverIncludesWhatTheStandbyLeftOut(t *testing.T) {
	for name, c := range map[string]struct {
		promotion meta.PromotionRecord
		mirror    meta.MirrorState
		want      types.Offset
	}{
		"a whole copy": {meta.PromotionRecord{SourceStart: 5}, meta.MirrorState{}, 5},
		"omitted records": {meta.PromotionRecord{SourceStart: 5, Coverage: meta.Coverage{Omitted: 3,
			BelowStart: 2}}, meta.MirrorState{}, 10},
		"a restart since then": {meta.PromotionRecord{SourceStart: types.NoOffset}, meta.MirrorState{ChosenStart: 7}, 7},
	} {
		rec := meta.PartitionRecord{Writable: true, Mirror: &c.mirror, Promotions: []meta.PromotionRecord{c.promotion}}
		if got := StartAtFailover(&rec); got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}

func TestARebuildIsRecommendedWhereAnAppendIsWrong(t *testing.T) {
	for name, facts := range map[string]TopicFacts{
		"recreated":                        {NeedsRebuild: "it was recreated"},
		"lost tombstones, more partitions": {LostTombstones: true, ExtraPartitions: true},
	} {
		facts.Name, facts.Writers.Plain = "t", true
		if got := Advise([]TopicFacts{facts}, Commits{})["t"]; got.Mode != meta.ModeRebuild {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}
