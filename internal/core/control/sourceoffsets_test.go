package control_test

import (
	"slices"
	"testing"

	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

func TestSaveSourceOffsets(t *testing.T) {
	c := newCluster(t)
	one, two := c.register(1), c.register(2)
	r := topicRequest("a", 3, 1)
	r.Mirrors = slices.Repeat([]meta.MirrorState{{Name: "m", State: meta.MirrorLogAlignment, StartID: "s", SourceSeenAt: 100}}, 3)
	topic := c.create(one, r)
	id := func(n int32) meta.PartitionID { return meta.PartitionID{Topic: topic.ID, Number: n} }
	save := func(me control.Me, n int32, epoch types.LeaderEpoch, end types.Offset) {
		seen := meta.SavedOffsets{ID: id(n), LeaderEpoch: epoch, After: 100, SourceOffsets: meta.SourceOffsets{End: end, SeenAt: 200}}
		plans, err := control.SaveSourceOffsets(c.image, []meta.SavedOffsets{seen}, me, control.Limits{})
		if err != nil {
			t.Fatal(err)
		}
		c.commit(plans...)
	}
	expect := func(what string, keptByOne int, want ...types.Offset) {
		t.Helper()
		var got []types.Offset
		for n := range int32(3) {
			got = append(got, c.image.SourceOffsets(id(n), c.partition(topic.ID, n).Mirror).End)
		}
		if kept, _ := c.image.SavedSourceOffsets(meta.SourceOffsetsOf(1, id(0))); !slices.Equal(got, want) || len(kept) != keptByOne {
			t.Errorf("%s: ends %v, want %v; broker 1 keeps %d entries, want %d", what, got, want, len(kept), keptByOne)
		}
	}
	save(one, 0, 1, 10)
	save(one, 1, 1, 11)
	save(one, 2, 1, 12)
	expect("idle partitions keep their entries", 3, 10, 11, 12)
	save(two, 0, 2, 5)
	save(one, 0, 1, 20)
	expect("a former leader's late save", 3, 5, 11, 12)

	rec := c.partition(topic.ID, 1).Clone()
	rec.Mirror.SourceEnd, rec.Mirror.SourceSeenAt = 7, 150 // by a clock that is behind
	plan, err := control.UpdatePartition(c.image, topic.ID, 1, rec, one)
	if err != nil {
		t.Fatal(err)
	}
	c.commit(plan)
	save(one, 2, 1, 13)
	expect("superseded entries are dropped", 1, 5, 7, 13)
}
