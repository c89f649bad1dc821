package failover

import (
	"context"
	"testing"
	"time"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/protocol/source"
	"tidemark/internal/testkit/mirrortest"
)

// oldSource ends at offset 10, has no record after the promotion, and counts the searches by time.
type oldSource struct {
	host.Source
	lineage  map[types.TopicPartition]source.Lineage
	searches int
}

func (s *oldSource) Lineage(context.Context, types.BrokerID, []source.LineageQuery) (map[types.TopicPartition]source.Lineage, error) {
	return s.lineage, nil
}

func (s *oldSource) ListOffsets(_ context.Context, _ types.BrokerID, queries []source.OffsetQuery) (map[types.TopicPartition]source.OffsetAnswer, error) {
	offsets := map[types.TopicPartition]source.OffsetAnswer{}
	for _, q := range queries {
		offsets[q.TopicPartition] = source.OffsetAnswer{Offset: 10}
		if q.Timestamp >= 0 {
			s.searches++
			offsets[q.TopicPartition] = source.OffsetAnswer{Offset: types.NoOffset}
		}
	}
	return offsets, nil
}

func TestTheOldSourceIsSearchedByTimeOncePerPromotion(t *testing.T) {
	src, tp := &oldSource{}, types.TopicPartition{Topic: "t"}
	w := NewWatcher(mirrortest.NewLink(t, mirrortest.NewEnv(t, host.Options{Node: mirrortest.NewNode(t, 1)}), "m", src))
	check := func(name string, promotedEpoch types.LeaderEpoch, wantSearches int) {
		t.Helper()
		src.searches = 0
		p := &target{id: meta.PartitionID{Topic: mirrortest.TopicID}, tp: tp, made: &meta.PromotionRecord{At: 1000, LogEnd: 10, PromotedEpoch: promotedEpoch}}
		if err := w.lookAt(t.Context(), 1, []*target{p}); err != nil {
			t.Fatal(err)
		}
		if src.searches != wantSearches || p.after != types.NoOffset || w.seen[p.id].alarm != nil {
			t.Errorf("%s: %d searches, first later record %d, alarm %+v", name, src.searches, p.after, w.seen[p.id].alarm)
		}
	}
	check("the first check", 5, 1)
	check("the second check", 5, 0)
	check("another promotion", 9, 1)
	src.lineage = map[types.TopicPartition]source.Lineage{tp: {IsMirror: true}}
	check("a source that has become a mirror", 12, 0)
}

func TestOnlySlowChecksOfALargeMirrorAreSpacedOut(t *testing.T) {
	for _, c := range []struct {
		partitions int
		took, want time.Duration
	}{
		{100, time.Minute, 5 * time.Second},
		{50_000, 100 * time.Millisecond, 5 * time.Second},
		{50_000, time.Second, 9 * time.Second},
		{50_000, time.Minute, 20 * time.Second},
	} {
		if got := checkPause(5*time.Second, c.took, c.partitions); got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}
