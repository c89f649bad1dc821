package planning

import (
	"slices"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
	"tidemark/internal/protocol/source"
)

func TestALargePlanNeedsLevel6(t *testing.T) {
	ret := &meta.Return{Topics: []meta.ReturnTopic{{Name: "t", Partitions: slices.Repeat([]meta.ReturnPartition{{Tail: 1e9, End: 1e9, Begin: 1e9, Goal: 1e9}}, 20_000)}}}
	for level, want := range map[int16]string{meta.LevelSourceState: "tidemark cluster upgrade", meta.LevelLargeRecords: ""} {
		features := meta.FeaturesRecord{Levels: map[string]int16{meta.FeatureMetadata: level}}
		image, _ := meta.Load("c", []meta.KV{{Key: meta.KeysOf("c").Features(), Value: features.Encode(), CreateRevision: 1, ModRevision: 1}}, 1)
		p := &planner{image: image, ret: ret}
		p.checkSize()
		expectBlocker(t, "a large plan", p, want)
	}
}

func TestATopicThatKafkaCannotCreateBlocks(t *testing.T) {
	for name, c := range map[string]struct {
		mode          string
		here, atKafka int
		past          *meta.PastTopic
		want          string
	}{
		"the largest rebuild": {meta.ModeRebuild, newPartitionsMax, newPartitionsMax, nil, ""},
		"a larger rebuild":    {meta.ModeRebuild, 10_000, 10_000, nil, "Choose --append for: t."},
		"a restore":           {meta.ModeCreate, 10_000, 10_000, &meta.PastTopic{}, "without --to-source"},
		"a new topic":         {meta.ModeCreate, 10_000, 0, nil, "in steps"},
		"a large growth":      {meta.ModeContinue, 20_000, 1, nil, "in steps"},
		"a small growth":      {meta.ModeContinue, 20_000, 19_000, nil, ""},
	} {
		p := &planner{view: kafkastate.View{Metadata: &source.Metadata{}, Topics: map[string]*source.Topic{}}}
		if c.atKafka > 0 {
			p.view.Topics["t"] = &source.Topic{Partitions: make([]source.Partition, c.atKafka)}
		}
		p.checkNewPartitions(&meta.ReturnTopic{Name: "t", Mode: c.mode, Past: c.past, Partitions: make([]meta.ReturnPartition, c.here)})
		expectBlocker(t, name, p, c.want)
	}
}
