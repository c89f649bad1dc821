package mirror

import (
	"cmp"
	"context"

	"tidemark/internal/core/types"
	"tidemark/internal/source"
)

type sourceOffsets = map[types.TopicPartition]source.OffsetAnswer

// listAt asks one leader for the offset at the same timestamp in all queried partitions.
func listAt(ctx context.Context, client Source, broker types.BrokerID, queries []source.OffsetQuery, at types.Millis) (sourceOffsets, error) {
	for i := range queries {
		queries[i].Timestamp = at
	}
	return client.ListOffsets(ctx, broker, queries)
}

// listRanges asks one leader for log starts and high watermarks.
func listRanges(ctx context.Context, client Source, broker types.BrokerID, queries []source.OffsetQuery) (starts, ends sourceOffsets, err error) {
	if starts, err = listAt(ctx, client, broker, queries, source.Earliest); err != nil {
		return nil, nil, err
	}
	ends, err = listAt(ctx, client, broker, queries, source.Latest)
	return starts, ends, err
}

// firstCode returns the first error code of two responses. Codes can be negative.
func firstCode(a, b source.OffsetAnswer) source.Code { return cmp.Or(a.Code, b.Code) }

func queriesOf(list []*looked) []source.OffsetQuery {
	queries := make([]source.OffsetQuery, len(list))
	for i, k := range list {
		queries[i] = source.OffsetQuery{TopicPartition: k.c.tp, CurrentEpoch: k.leader.epoch}
	}
	return queries
}
