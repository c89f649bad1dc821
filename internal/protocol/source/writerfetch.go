package source

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
)

// CommittedRecords is the response to a read_committed consumer.
type CommittedRecords struct {
	// Records are batches of format v2. They are empty at the last stable offset, and under a quota.
	Records []byte
	Aborted []kmsg.FetchResponseTopicPartitionAbortedTransaction
}

// FetchCommitted reads a partition from an offset on, with the isolation level read_committed.
func (w Writer) FetchCommitted(
	ctx context.Context, leader types.BrokerID, tp types.TopicPartition, from types.Offset, maxBytes int32,
) (got CommittedRecords, err error) {
	partition := kmsg.NewFetchRequestTopicPartition()
	partition.Partition, partition.FetchOffset, partition.PartitionMaxBytes = tp.Partition, int64(from), maxBytes
	req := kmsg.NewPtrFetchRequest()
	req.ReplicaID, req.IsolationLevel, req.MaxBytes, req.SessionEpoch = -1, 1, maxBytes, -1
	req.Topics = []kmsg.FetchRequestTopic{{Topic: tp.Topic, Partitions: []kmsg.FetchRequestTopicPartition{partition}}}
	resp, err := sendWrite[*kmsg.FetchResponse](ctx, w, leader, req)
	if err != nil {
		return got, err
	}
	if len(resp.Topics) == 0 || len(resp.Topics[0].Partitions) == 0 {
		return got, Rejection("Fetch", Code(resp.ErrorCode), nil)
	}
	p := &resp.Topics[0].Partitions[0]
	if err := Rejection("Fetch", Code(p.ErrorCode), nil); err != nil {
		return got, err
	}
	got.Aborted = p.AbortedTransactions
	got.Records, _, err = batch.ConvertLegacy(p.RecordBatches, types.NoLeaderEpoch)
	return got, err
}
