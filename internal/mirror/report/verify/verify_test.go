package verify

import (
	"context"
	"strings"
	"testing"

	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/status"
	"tidemark/internal/protocol/source"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/log"
	"tidemark/internal/testkit/mirrortest"
)

// toldSource is a source that ends at an offset and shows the same bytes at each.
type toldSource struct {
	host.Source
	end     types.Offset
	shows   []byte
	fetched int
}

func (s *toldSource) Metadata(context.Context, []string) (*source.Metadata, error) {
	return &source.Metadata{Topics: []source.Topic{{Name: "t", Partitions: []source.Partition{{Leader: 1}}}}}, nil
}

func (s *toldSource) ListOffsets(_ context.Context, _ types.BrokerID, q []source.OffsetQuery) (map[types.TopicPartition]source.OffsetAnswer, error) {
	a := source.OffsetAnswer{Offset: s.end}
	if q[0].Timestamp == source.Earliest {
		a.Offset = 0
	}
	return map[types.TopicPartition]source.OffsetAnswer{q[0].TopicPartition: a}, nil
}

func (s *toldSource) FetchAt(context.Context, types.BrokerID, source.FetchPartition) (*source.FetchedPartition, *source.FetchAnswer, error) {
	s.fetched++
	return &source.FetchedPartition{Records: s.shows}, &source.FetchAnswer{}, nil
}

// shownPart is a partition with a log.
type shownPart struct {
	host.Partition
	log *log.Log
}

func (p shownPart) View() (log.View, bool) { return p.log.View(), true }

func (p shownPart) Log() *log.Log { return p.log }

// TestASourceThatLostRecordsIsDifferent: a promoted copy was found equal to an old source
// that lacks the end of what was mirrored: the batches before it are the same.
func TestASourceThatLostRecordsIsDifferent(t *testing.T) {
	raw := mirrortest.Batch(t, 0, batch.None, 0, 1, mirrortest.Record{Offset: 0, Value: "a"}, mirrortest.Record{Offset: 1, Value: "b"})
	l := mirrortest.LogOf(t, raw, mirrortest.Batch(t, 0, batch.None, 2, 2, mirrortest.Record{Offset: 2, Value: "c"}))
	src := &toldSource{end: 2, shows: raw}
	verifier := New(mirrortest.NewEnv(t, host.Options{Node: mirrortest.NewNode(t, 0)}), func(string) *host.Link { return nil })
	v := &verification{verifier: verifier, client: src, result: status.Verify{Equal: true}}
	p := &verified{tp: types.TopicPartition{Topic: "t"}, part: shownPart{log: l}, want: 3}
	if err := v.partition(t.Context(), p); err != nil {
		t.Fatal(err)
	}
	if out := v.result.Partitions[0]; v.result.Equal || !strings.Contains(out.Difference, "ends at 2, below the 3") || out.VerifiedTo != 2 || out.Batches != 1 {
		t.Errorf("%+v", v.result)
	}
	src.end = 3
	src.shows = append(raw, mirrortest.Batch(t, 0, batch.None, 2, 2, mirrortest.Record{Offset: 2, Value: "c"})...)
	out, from := &status.VerifyPartition{Difference: p.short}, types.Offset(2)
	if err := v.compare(t.Context(), p, out, &from); err != nil || out.Difference != "" || p.short != "" || out.VerifiedTo != 3 {
		t.Errorf("the source has them again: %+v, %q, %v", out, p.short, err)
	}
}

// TestASourceThatShowsNoBatch: one that shows the half of a batch at each offset, or an
// old one, was asked for the same without end.
func TestASourceThatShowsNoBatch(t *testing.T) {
	raw := mirrortest.Batch(t, 0, batch.None, 0, 0, mirrortest.Record{Offset: 0, Value: "a"})
	for _, shows := range [][]byte{raw[:len(raw)-1], raw, nil} {
		src := &toldSource{end: 9, shows: shows}
		r := &sourceReader{v: &verification{client: src}, p: &verified{}, at: 5}
		if _, err := r.next(t.Context(), 9); err == nil || src.fetched != emptyFetchesMax {
			t.Errorf("asked %d times: %v", src.fetched, err)
		}
	}
}

func TestDescribeDifference(t *testing.T) {
	a := mirrortest.Batch(t, 1, batch.None, 5, 5, mirrortest.Record{Offset: 5, Value: "x"})
	for _, tc := range []struct {
		theirs []byte
		want   string
	}{
		{a, ""},
		{nil, "the batch at offset 5 exists here but not at the source"},
		{mirrortest.Batch(t, 1, batch.None, 6, 6, mirrortest.Record{Offset: 6, Value: "x"}), "batch at offset 5: base offset is 5 here and 6 at the source"},
		{mirrortest.Batch(t, 2, batch.None, 5, 5, mirrortest.Record{Offset: 5, Value: "x"}), "batch at offset 5: leader epoch is 1 here and 2 at the source"},
		{mirrortest.Batch(t, 1, batch.None, 5, 5, mirrortest.Record{Offset: 5, Value: "xy"}), "batch at offset 5: size is 70 here and 71 at the source"},
	} {
		if got := describeDifference(a, tc.theirs); got != tc.want {
			t.Errorf("got %q, want %q", got, tc.want)
		}
	}
	if got := describeDifference(nil, a); got != "the source has a batch at offset 5 that is not here" {
		t.Errorf("got %q", got)
	}
}

func TestACompactedPartitionCountsItsBatches(t *testing.T) {
	first := mirrortest.Batch(t, 0, batch.None, 0, 1, mirrortest.Record{Offset: 0, Value: "a"}, mirrortest.Record{Offset: 1, Value: "b"})
	second := mirrortest.Batch(t, 0, batch.None, 2, 2, mirrortest.Record{Offset: 2, Value: "c"})
	l := mirrortest.LogOf(t, first, second)
	v := &verification{result: status.Verify{Equal: true}}
	out, from := &status.VerifyPartition{}, types.Offset(0)
	err := v.walkRecords(t.Context(), &verified{to: 3}, out, &from, &logReader{l: l, to: 3}, &logReader{l: l, to: 3})
	if err != nil || out.Difference != "" || out.Batches != 2 || out.Bytes != int64(len(first)+len(second)) {
		t.Errorf("%+v, %v", out, err)
	}
}
