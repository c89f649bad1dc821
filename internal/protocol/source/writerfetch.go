package source

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
)

// CommittedRecords is the response to a read_committed consumer.
type CommittedRecords struct {
	// Records are batches of format v2. They are empty at the last stable offset.
	Records []byte
	Aborted []kmsg.FetchResponseTopicPartitionAbortedTransaction
}

// FetchCommitted reads a partition from an offset on, with the isolation level read_committed. While a quota
// withholds the records, it waits and asks for less, up to the request timeout.
func (w Writer) FetchCommitted(
	ctx context.Context, leader types.BrokerID, tp types.TopicPartition, from types.Offset, maxBytes int32,
) (CommittedRecords, error) {
	for began := time.Now(); ; maxBytes = ShrinkFetch(maxBytes) {
		resp, err := sendWrite[*kmsg.FetchResponse](ctx, w, leader, committedFetch(tp, from, maxBytes))
		if err != nil {
			return CommittedRecords{}, err
		}
		got, err := committedRecords(resp)
		if err != nil || len(got.Records) > 0 || resp.ThrottleMillis == 0 || time.Since(began) > w.cfg.RequestTimeout {
			return got, err
		}
	}
}

func committedFetch(tp types.TopicPartition, from types.Offset, maxBytes int32) *kmsg.FetchRequest {
	partition := kmsg.NewFetchRequestTopicPartition()
	partition.Partition, partition.FetchOffset, partition.PartitionMaxBytes = tp.Partition, int64(from), maxBytes
	req := kmsg.NewPtrFetchRequest()
	req.ReplicaID, req.IsolationLevel, req.MaxBytes, req.SessionEpoch = -1, 1, maxBytes, -1
	req.Topics = []kmsg.FetchRequestTopic{{Topic: tp.Topic, Partitions: []kmsg.FetchRequestTopicPartition{partition}}}
	return req
}

func committedRecords(resp *kmsg.FetchResponse) (got CommittedRecords, err error) {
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
