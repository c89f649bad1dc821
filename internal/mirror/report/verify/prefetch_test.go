package verify

import (
	"context"
	"testing"
	"testing/synctest"

	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/protocol/source"
	"tidemark/internal/storage/batch"
	"tidemark/internal/testkit/mirrortest"
)

// countingSource has one topic with one record in each partition, and counts requests.
type countingSource struct {
	host.Source
	host.RangeSource
	logs      [][]byte
	withholds bool
	requests  int
}

func (s *countingSource) Metadata(context.Context, []string) (*source.Metadata, error) {
	s.requests++
	return &source.Metadata{Topics: []source.Topic{{Name: "t", Partitions: make([]source.Partition, len(s.logs))}}}, nil
}

func (s *countingSource) ListOffsets(_ context.Context, _ types.BrokerID, queries []source.OffsetQuery) (host.SourceOffsets, error) {
	s.requests++
	offsets := host.SourceOffsets{}
	for _, q := range queries {
		if q.Timestamp == source.Latest {
			offsets[q.TopicPartition] = source.OffsetAnswer{Offset: 1}
		}
	}
	return offsets, nil
}

func (s *countingSource) FetchAt(_ context.Context, _ types.BrokerID, p source.FetchPartition) (*source.FetchedPartition, *source.FetchAnswer, error) {
	s.requests++
	return &source.FetchedPartition{Records: s.logs[p.Partition]}, &source.FetchAnswer{}, nil
}

func (s *countingSource) FetchRanges(_ context.Context, _ types.BrokerID, r source.RangeRequest) (*source.FetchAnswer, error) {
	if s.requests++; s.withholds {
		return &source.FetchAnswer{Withheld: true, Throttle: 1}, nil
	}
	a := &source.FetchAnswer{}
	for _, p := range r.Partitions {
		a.Partitions = append(a.Partitions, source.FetchedPartition{TopicPartition: p.TopicPartition, Records: s.logs[p.Partition]})
	}
	return a, nil
}

func TestSmallPartitionsShareRequestsAndAreStillCompared(t *testing.T) {
	const partitions, different = 50, 17
	raw := mirrortest.Batch(t, 0, batch.None, 0, 0, mirrortest.Record{Value: "a"})
	part := shownPart{log: mirrortest.LogOf(t, raw)}
	verifier := New(mirrortest.NewEnv(t, host.Options{Node: mirrortest.NewNode(t, 0)}), func(string) *host.Link { return nil })
	for withholds, requests := range map[bool]int{false: 4, true: 4 + partitions} {
		synctest.Test(t, func(t *testing.T) {
			src := &countingSource{withholds: withholds}
			var list []*verified
			for p := range int32(partitions) {
				src.logs = append(src.logs, raw)
				list = append(list, &verified{tp: types.TopicPartition{Topic: "t", Partition: p}, part: part, want: types.NoOffset})
			}
			src.logs[different] = mirrortest.Batch(t, 0, batch.None, 0, 0, mirrortest.Record{Value: "b"})
			v := &verification{verifier: verifier, client: src}
			ahead := prefetcher{v: v}
			for i, p := range list {
				ahead.prepare(t.Context(), list, i)
				err := v.partition(t.Context(), p)
				if out := v.result.Partitions[i]; err != nil || (out.Difference != "") != (i == different) || (out.Batches == 0) != (i == different) {
					t.Errorf("%+v, %v", out, err)
				}
			}
			if src.requests != requests {
				t.Errorf("%d requests, want %d", src.requests, requests)
			}
		})
	}
}
