package host

import (
	"cmp"
	"context"

	"tidemark/internal/core/types"
	"tidemark/internal/protocol/source"
)

// SourceOffsets is a ListOffsets response by partition.
type SourceOffsets = map[types.TopicPartition]source.OffsetAnswer

// ListAt asks one leader for the offset at the same timestamp in all queried partitions.
func ListAt(ctx context.Context, client Source, broker types.BrokerID, queries []source.OffsetQuery, at types.Millis) (SourceOffsets, error) {
	for i := range queries {
		queries[i].Timestamp = at
	}
	return client.ListOffsets(ctx, broker, queries)
}

// ListRanges asks one leader for log starts and high watermarks.
func ListRanges(ctx context.Context, client Source, broker types.BrokerID, queries []source.OffsetQuery) (starts, ends SourceOffsets, err error) {
	if starts, err = ListAt(ctx, client, broker, queries, source.Earliest); err != nil {
		return nil, nil, err
	}
	ends, err = ListAt(ctx, client, broker, queries, source.Latest)
	return starts, ends, err
}

// FirstCode returns the first error code of two responses. Codes can be negative.
func FirstCode(a, b source.OffsetAnswer) source.Code { return cmp.Or(a.Code, b.Code) }

// PartitionsPerListOffsets bounds one ListOffsets request.
const PartitionsPerListOffsets = 2000
