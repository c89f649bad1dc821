package e2e

import (
	"math"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
)

func TestFetchDoesNotWaitForRecordsThatExist(t *testing.T) {
	t.Parallel()
	b := harness.StartBroker(t)
	b.CreateTopic(t, "t", 1, map[string]string{"segment.bytes": "1048576"})
	cl := rawClient(t, b)
	for range 6 { // three batches fill a segment
		produceRaw(t, cl, "t", 0, -1, builtBatch(t, batch.BuilderOptions{}, strings.Repeat("x", 300_000)))
	}
	const minBytes, plenty = 500_000, 10 << 20
	for name, c := range map[string]struct {
		offset                    int64
		partitionMax, responseMax int32
	}{
		"the end of a segment":  {2, plenty, plenty},
		"the partition's limit": {3, minBytes, plenty},
		"the response's limit":  {3, plenty, minBytes},
		"an oversized batch":    {3, 1000, plenty},
	} {
		t.Run(name, func(t *testing.T) {
			req := fetchRaw("t", 0, c.offset, math.MaxInt32, minBytes)
			req.MaxBytes = c.responseMax
			req.Topics[0].Partitions[0].PartitionMaxBytes = c.partitionMax
			if got := len(askFetch(t, cl, req).Topics[0].Partitions[0].RecordBatches); got/300_000 != 1 {
				t.Errorf("got %d bytes, want one batch", got)
			}
		})
	}
}

func TestFetchListsOnlyTheAbortsOfItsRecords(t *testing.T) {
	t.Parallel()
	b := harness.StartBroker(t)
	b.CreateTopic(t, "t", 1, nil)
	producer := txnClient(t, []string{b.Addr}, "id", kgo.ProducerBatchCompression(kgo.NoCompression()))
	const size = 10_000
	for range 10 {
		transact(t, producer, "t", kgo.TryAbort, strings.Repeat("x", size))
	}
	cl := rawClient(t, b)
	for maxBytes, want := range map[int32]int{1: 1, size * 3 / 2: 1, size * 7 / 2: 3} {
		req := fetchRaw("t", 0, 4, 0, 0)
		req.IsolationLevel = 1
		req.Topics[0].Partitions[0].PartitionMaxBytes = maxBytes
		got := askFetch(t, cl, req).Topics[0].Partitions[0].AbortedTransactions
		if len(got) != want || got[0].FirstOffset != 4 {
			t.Errorf("%d bytes: got %+v, want %d from offset 4", maxBytes, got, want)
		}
	}
}

func TestProduceAddsItsPartitionsInOneWrite(t *testing.T) {
	t.Parallel()
	const partitions = 20
	b := harness.StartBroker(t)
	b.CreateTopic(t, "t", partitions, nil)
	ctx := harness.Context(t)
	id, epoch, err := txnClient(t, []string{b.Addr}, "id").ProducerID(ctx)
	must.NoError(t, err)
	raw := builtBatch(t, batch.BuilderOptions{
		Transactional: true, Producer: &batch.Producer{ID: types.ProducerID(id), Epoch: epoch},
	}, "v")
	topic := kmsg.ProduceRequestTopic{Topic: "t"}
	for p := range int32(partitions) {
		topic.Partitions = append(topic.Partitions, kmsg.ProduceRequestTopicPartition{Partition: p, Records: raw})
	}
	req := kmsg.ProduceRequest{TransactionID: kmsg.StringPtr("id"), Acks: -1, Topics: []kmsg.ProduceRequestTopic{topic}}
	cl := harness.Connect(t, kgo.SeedBrokers(b.Addr), kgo.MaxVersions(versionsUpTo(12)))
	resp, err := req.RequestWith(ctx, cl)
	must.NoError(t, err)
	for _, p := range resp.Topics[0].Partitions {
		if p.ErrorCode != 0 {
			t.Errorf("partition %d: error %d", p.Partition, p.ErrorCode)
		}
	}
	ends, err := kadm.NewClient(cl).ListEndOffsets(ctx, "__transaction_state")
	must.NoError(t, err)
	var writes int64
	ends.Each(func(o kadm.ListedOffset) { writes += o.Offset })
	if writes != 2 {
		t.Errorf("the coordinator wrote %d records, want one for the producer and one for its partitions", writes)
	}
}
