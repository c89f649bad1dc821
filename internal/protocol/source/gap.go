package source

import (
	"cmp"
	"context"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
)

// IsGap reports whether a log has no batch from a fetch's offset up to an end. Call it after a fetch has returned
// nothing. A log ends in such a gap if compaction has emptied its last offsets, and a crash has taken what followed.
//
// Kafka also returns nothing at its high watermark, when it names a follower to read from, and when a read from tiered
// storage times out.
func (c *Client) IsGap(ctx context.Context, leader types.BrokerID, ask FetchPartition, end types.Offset) (bool, error) {
	query := OffsetQuery{TopicPartition: ask.TopicPartition, CurrentEpoch: types.NoLeaderEpoch, Timestamp: EarliestLocal}
	p, response, err := c.FetchAt(ctx, leader, ask)
	if err != nil {
		return false, err
	}
	defer response.Release()
	starts, err := c.ListOffsets(ctx, leader, []OffsetQuery{query}) // after the fetch, because it can only rise
	local := starts[ask.TopicPartition]
	err = cmp.Or(err, p.Err, Rejection("Fetch", p.Code, nil), Rejection("ListOffsets", local.Code, nil))
	hasReadLocalLog := !p.Redirected && p.Diverging == nil && ask.Offset >= local.Offset
	coversRange := ask.Offset < end && end <= p.HighWatermark
	if err != nil || !hasReadLocalLog || !coversRange {
		return false, err
	}
	first := batch.Iterate(p.Records)
	return len(p.Records) == 0 || first.Next() && first.Header.BaseOffset >= end, nil
}
