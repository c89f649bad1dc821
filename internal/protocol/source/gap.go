package source

import (
	"cmp"
	"context"

	"tidemark/internal/core/types"
	"tidemark/internal/protocol/gap"
)

// LogReader is the part of a Client that ReadRange and IsGap need.
type LogReader interface {
	FetchAt(ctx context.Context, broker types.BrokerID, p FetchPartition) (*FetchedPartition, *FetchAnswer, error)
	ListOffsets(
		ctx context.Context, broker types.BrokerID, queries []OffsetQuery,
	) (map[types.TopicPartition]OffsetAnswer, error)
}

// IsGap reports whether a log has no batch from a fetch's offset up to an end. Call it after a fetch has returned
// nothing, for which package gap lists the other reasons. A reader without a fetch session uses ReadRange instead.
func IsGap(
	ctx context.Context, c LogReader, leader types.BrokerID, ask FetchPartition, end types.Offset,
) (bool, error) {
	query := OffsetQuery{TopicPartition: ask.TopicPartition, CurrentEpoch: types.NoLeaderEpoch, Timestamp: EarliestLocal}
	p, response, err := c.FetchAt(ctx, leader, ask)
	if err != nil {
		return false, err
	}
	defer response.Release()
	starts, err := c.ListOffsets(ctx, leader, []OffsetQuery{query})
	local := starts[ask.TopicPartition]
	err = cmp.Or(err, p.Err, Rejection("Fetch", p.Code, nil), Rejection("ListOffsets", local.Code, nil))
	read := gap.Read{From: ask.Offset, HighWatermark: p.HighWatermark, Records: p.Records, LocalStart: local.Offset}
	return err == nil && !p.Redirected && p.Diverging == nil && read.IsEmptyUpTo(end), err
}

// SuggestsGap reports whether a response is empty although its high watermark has reached an end above the fetch's
// offset. IsGap can then tell.
func (p *FetchedPartition) SuggestsGap(from, end types.Offset) bool {
	isRead := p.Err == nil && p.Code == CodeNone && p.Diverging == nil
	return isRead && len(p.Records) == 0 && from < end && end <= p.HighWatermark
}
