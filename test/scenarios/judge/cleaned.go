package judge

import (
	"cmp"
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// batchPrefixBytes precede what a batch's length counts.
	batchPrefixBytes = 12
	// hasDeleteHorizon is the attribute that the cleaner gives a batch whose tombstones or marker will expire.
	hasDeleteHorizon = 0x40
)

// IsCleanedFrom reports whether the cleaner has removed or rewritten anything between two offsets of a partition.
func (c Client) IsCleanedFrom(ctx context.Context, topic string, partition int32, from, end int64) (bool, error) {
	for from < end {
		raw, err := c.fetchBatches(ctx, topic, partition, from)
		if err != nil {
			return false, err
		}
		if len(raw) == 0 {
			return true, nil
		}
		for len(raw) > 0 {
			var batch kmsg.RecordBatch
			err := batch.ReadFrom(raw)
			if err != nil {
				return false, err
			}
			hasGap := batch.FirstOffset > from || batch.NumRecords <= batch.LastOffsetDelta
			if hasGap || batch.Attributes&hasDeleteHorizon != 0 {
				return true, nil
			}
			from = batch.FirstOffset + int64(batch.LastOffsetDelta) + 1
			raw = raw[batchPrefixBytes+batch.Length:]
		}
	}
	return false, nil
}

func (c Client) fetchBatches(ctx context.Context, topic string, partition int32, from int64) ([]byte, error) {
	described, err := c.describe(ctx, topic)
	if err != nil {
		return nil, err
	}
	leader, err := c.leader(ctx, topic, partition)
	if err != nil {
		return nil, err
	}
	p := kmsg.NewFetchRequestTopicPartition()
	p.Partition = partition
	p.FetchOffset = from
	p.PartitionMaxBytes = 8 << 20
	req := kmsg.NewPtrFetchRequest()
	req.Topics = []kmsg.FetchRequestTopic{
		{Topic: topic, TopicID: described.TopicID, Partitions: []kmsg.FetchRequestTopicPartition{p}},
	}
	resp, err := req.RequestWith(ctx, leader)
	if err != nil {
		return nil, err
	}
	if len(resp.Topics) == 0 {
		return nil, cmp.Or(kerr.ErrorForCode(resp.ErrorCode), errThrottled)
	}
	fetched := resp.Topics[0].Partitions[0]
	return fetched.RecordBatches, kerr.ErrorForCode(fetched.ErrorCode)
}
