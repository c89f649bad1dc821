package kafkareturn

import (
	"slices"
	"testing"

	"tidemark/internal/core/meta"
)

func TestALargePlanNeedsLevel6(t *testing.T) {
	ret := &meta.Return{Topics: []meta.ReturnTopic{{Name: "t", Partitions: slices.Repeat([]meta.ReturnPartition{{Tail: 1e9, End: 1e9, Begin: 1e9, Goal: 1e9}}, 20_000)}}}
	for level, want := range map[int16]string{meta.LevelSourceState: "tidemark cluster upgrade", meta.LevelRepair: ""} {
		features := meta.FeaturesRecord{Levels: map[string]int16{meta.FeatureMetadata: level}}
		image, _ := meta.Load("c", []meta.KV{{Key: meta.KeysOf("c").Features(), Value: features.Encode(), CreateRevision: 1, ModRevision: 1}}, 1)
		p := &planner{image: image, ret: ret}
		p.checkSize()
		expectBlocker(t, "a large plan", p, want)
	}
}

func TestADriverNoticesAChangedReturn(t *testing.T) {
	d := &driver{ret: &meta.Return{ID: "r", Phase: meta.ReturnMirroring}}
	same, aborted := cloneReturn(d.ret), &meta.Return{ID: "r", Phase: meta.ReturnAborting}
	for i, stored := range []*meta.Return{nil, same, same, aborted, nil, d.ret, aborted} {
		if got, want := d.isCurrent(stored), stored == same || stored == d.ret; got != want {
			t.Errorf("step %d: %v, want %v", i, got, want)
		}
	}
}
