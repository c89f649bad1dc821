package verify

import (
	"bytes"
	"context"
	"maps"
	"slices"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/protocol/source"
	"tidemark/internal/storage/batch"
)

const (
	// prefetchPartitions and prefetchBytes bound the partitions that share their requests.
	prefetchPartitions = 500
	prefetchBytes      = 8 << 20
	// prefetchLifetime is how long prefetched offsets stand in for current ones.
	prefetchLifetime = 2 * time.Second
)

// prefetched is the source's side of a small partition, for the first attempt to compare it.
type prefetched struct {
	start, end types.Offset
	from       types.Offset // where records were fetched
	records    []byte
	converted  []batch.Range
}

// prefetcher reads small partitions in groups, with one Metadata request and three requests
// per leader. A partition that it fails to read is requested on its own, which reports the error.
type prefetcher struct {
	v       *verification
	covered int // partitions below this index have been tried
	at      time.Time
	failed  bool
}

// prepare is called before list[i] is compared.
func (f *prefetcher) prepare(ctx context.Context, list []*verified, i int) {
	client, ok := f.v.client.(host.RangeSource)
	if !ok || i < f.covered && clock.Since(ctx, f.at) < prefetchLifetime {
		return
	}
	for _, p := range list[i:max(i, f.covered)] {
		p.ahead = nil
	}
	if f.failed {
		return
	}
	group := f.nextGroup(list[i:])
	if len(group) > 1 {
		f.failed = f.read(ctx, client, group) != nil
	}
	f.covered, f.at = i+len(group), clock.Now(ctx)
}

func (f *prefetcher) maxBytes() int32 {
	if len(f.v.throttles()) > 0 {
		return verifyBytes
	}
	return prefetchBytes
}

// nextGroup returns the leading partitions whose logs fit into one response.
func (f *prefetcher) nextGroup(list []*verified) []*verified {
	size := int64(0)
	for i, p := range list {
		view, _ := p.part.View()
		if size += view.Size; size > int64(f.maxBytes()) || i == prefetchPartitions {
			return list[:i]
		}
	}
	return list
}

func (f *prefetcher) read(ctx context.Context, client host.RangeSource, group []*verified) error {
	topics := map[string][]*verified{}
	for _, p := range group {
		topics[p.tp.Topic] = append(topics[p.tp.Topic], p)
	}
	if !f.v.awaitThrottles(ctx) {
		return ctx.Err()
	}
	md, err := f.v.client.Metadata(ctx, slices.Sorted(maps.Keys(topics)))
	if err != nil {
		return err
	}
	byLeader := map[types.BrokerID][]*verified{}
	for i, t := range md.Topics {
		for _, p := range topics[t.Name] {
			if p.locate(md.Topics[i:i+1]) == nil {
				byLeader[p.leader.Leader] = append(byLeader[p.leader.Leader], p)
			}
		}
	}
	for _, broker := range slices.Sorted(maps.Keys(byLeader)) {
		if err := f.readLeader(ctx, client, broker, byLeader[broker]); err != nil {
			return err
		}
	}
	return nil
}

func (f *prefetcher) readLeader(ctx context.Context, client host.RangeSource, broker types.BrokerID, group []*verified) error {
	queries := make([]source.OffsetQuery, len(group))
	for i, p := range group {
		queries[i] = source.OffsetQuery{TopicPartition: p.tp, CurrentEpoch: p.leader.LeaderEpoch}
	}
	starts, ends, err := host.ListRanges(ctx, f.v.client, broker, queries)
	if err != nil {
		return err
	}
	request := source.RangeRequest{MaxBytes: f.maxBytes(), ResponseLimit: 2 * prefetchBytes}
	wanted := map[types.TopicPartition]*prefetched{}
	for _, p := range group {
		start, end := starts[p.tp], ends[p.tp]
		view, open := p.part.View()
		if !open || host.FirstCode(start, end) != 0 {
			continue
		}
		p.ahead = &prefetched{start: start.Offset, end: end.Offset, from: max(start.Offset, view.LogStart)}
		if p.ahead.from < min(end.Offset, view.LogEnd) {
			wanted[p.tp] = p.ahead
			request.Partitions = append(request.Partitions, source.FetchPartition{
				TopicPartition: p.tp, TopicID: p.topic, Offset: p.ahead.from, CurrentEpoch: p.leader.LeaderEpoch,
				LastEpoch: types.NoLeaderEpoch, MaxBytes: int32(min(view.Size, prefetchBytes)),
			})
		}
	}
	if len(wanted) == 0 {
		return nil
	}
	response, err := client.FetchRanges(ctx, broker, request)
	if err != nil {
		return err
	}
	defer response.Release()
	for _, p := range response.Partitions {
		ahead := wanted[p.TopicPartition]
		ahead.records, ahead.converted = bytes.Clone(p.Records), p.Converted
	}
	f.v.charge(response.RecordBytes)
	if response.Throttle > 0 {
		return source.ErrThrottled // single fetches adapt to a quota
	}
	return nil
}

// sourceSide returns what was prefetched, once, and otherwise asks for the source's offsets.
func (v *verification) sourceSide(ctx context.Context, p *verified) (side prefetched, err error) {
	if p.ahead != nil {
		side, p.ahead = *p.ahead, nil
		return side, nil
	}
	if side.start, err = v.bound(ctx, p, source.Earliest); err == nil {
		side.end, err = v.bound(ctx, p, source.Latest)
	}
	return side, err
}
