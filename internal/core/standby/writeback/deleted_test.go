package writeback

import (
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

func TestADeletionAtKafkaStopsAtTheFirstTail(t *testing.T) {
	tail := Survey{Tail: 10, KafkaEnd: 13}
	appended := Survey{Tail: 20, KafkaEnd: 20, Map: meta.OffsetMap{{Above: 10, From: 10, To: 13}}}
	closedUp := Survey{Tail: 20, KafkaEnd: 20, Map: meta.OffsetMap{{Above: 10, From: 15, To: 10}}}
	for name, c := range map[string]struct {
		survey                Survey
		below, safe, complete types.Offset
	}{
		"before the tail":          {tail, 8, 8, 8},
		"up to the tail":           {tail, 10, 10, 10},
		"past the tail":            {tail, 11, 10, 10},
		"up to an earlier tail":    {appended, 10, 10, 10},
		"past an earlier tail":     {appended, 12, 10, 15},
		"an append without a tail": {closedUp, 17, 12, 12},
	} {
		if safe, complete := c.survey.DeletedAtKafka(c.below); safe != c.safe || complete != c.complete {
			t.Errorf("%s: got %d and %d, want %d and %d", name, safe, complete, c.safe, c.complete)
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
