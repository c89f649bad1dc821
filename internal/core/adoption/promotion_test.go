package adoption

import (
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/timeline"
	"tidemark/internal/core/types"
)

// imageOf has the mirror m, whose consistent point covers partition 0, and a partition for each promotion.
func imageOf(t *testing.T, promotions ...meta.PromotionRecord) *meta.Image {
	keys, id := meta.KeysOf("c"), types.TopicID{1}
	mirror := meta.MirrorRecord{Name: "m", Want: meta.WantStopped, StartID: "now", SourceClusterID: "A",
		Cut: &meta.ConsistentCut{StartID: "now", Offsets: map[string][]types.Offset{id.String(): {0, types.NoOffset}}}}
	kvs := []meta.KV{
		{Key: keys.Mirror("m"), Value: mirror.Encode()},
		{Key: keys.Name("t"), Value: meta.NameRecord{ID: id}.Encode()},
		{Key: keys.Topic(id), Value: meta.TopicRecord{ID: id, Name: "t", Partitions: int32(len(promotions))}.Encode()},
	}
	for n := range promotions {
		rec := meta.PartitionRecord{Replicas: []types.BrokerID{1}, Leader: 1, MinISR: 1, Timelines: timeline.FreshRoot("root"), Writable: true, Promotions: promotions[n : n+1]}
		kvs = append(kvs, meta.KV{Key: keys.Partition(id, int32(n)), Value: rec.Encode()})
	}
	image, _ := meta.Load("c", kvs, 1)
	for fault := range image.Faults() {
		t.Fatal(fault)
	}
	return image
}

func TestPromotions(t *testing.T) {
	f := func(name string, other meta.PromotionRecord, promoted, earlier int, consistent bool) {
		t.Helper()
		p := Promotions(imageOf(t, meta.PromotionRecord{Mirror: "m", StartID: "now", SourceClusterID: "A", Consistent: true}, other))[0]
		if p.Promoted != promoted || p.Earlier != earlier || p.Consistent != consistent {
			t.Errorf("%s: %+v", name, p)
		}
	}
	f("an earlier generation", meta.PromotionRecord{Mirror: "m", StartID: "before", SourceClusterID: "A"}, 1, 1, true)
	f("a deleted mirror", meta.PromotionRecord{Mirror: "gone", StartID: "x", SourceClusterID: "A"}, 1, 1, true)
	f("another source", meta.PromotionRecord{Mirror: "gone", StartID: "x", SourceClusterID: "B"}, 1, 0, true)
	f("a drill", meta.PromotionRecord{Mirror: "m", StartID: "drill/d/1", SourceClusterID: "A"}, 1, 0, true)
	f("an earlier consistent point", meta.PromotionRecord{Mirror: "m", StartID: "now", SourceClusterID: "A", Consistent: true}, 2, 0, false)
}
