package copier

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

// Commit is one offset of a group on the first Partitions partitions of a topic.
type Commit struct {
	Group, Topic string
	Partitions   int32
	Offset       int64
	Metadata     string
}

// CommitInTransaction commits the offsets of groups without members in one transaction, with one
// record in partition 0 of the first commit's topic.
func CommitInTransaction(ctx context.Context, broker, id string, commits []Commit) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(broker), kgo.MaxVersions(kversion.V3_7_0()), kgo.TransactionalID(id),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.TransactionTimeout(5*time.Minute))
	if err != nil {
		return err
	}
	defer client.Close()
	if err := client.BeginTransaction(); err != nil {
		return err
	}
	if err := client.ProduceSync(ctx, &kgo.Record{Topic: commits[0].Topic}).FirstErr(); err != nil {
		return err
	}
	producer, epoch, err := client.ProducerID(ctx)
	if err != nil {
		return err
	}
	for _, c := range commits {
		added, err := (&kmsg.AddOffsetsToTxnRequest{TransactionalID: id, ProducerID: producer, ProducerEpoch: epoch, Group: c.Group}).RequestWith(ctx, client)
		if err != nil {
			return err
		}
		topic := kmsg.TxnOffsetCommitRequestTopic{Topic: c.Topic}
		for n := range c.Partitions {
			topic.Partitions = append(topic.Partitions, kmsg.TxnOffsetCommitRequestTopicPartition{Partition: n, Offset: c.Offset, LeaderEpoch: -1, Metadata: &c.Metadata})
		}
		request := kmsg.TxnOffsetCommitRequest{TransactionalID: id, ProducerID: producer, ProducerEpoch: epoch, Group: c.Group, Generation: -1, Topics: []kmsg.TxnOffsetCommitRequestTopic{topic}}
		committed, err := request.RequestWith(ctx, client)
		if err != nil {
			return err
		}
		for _, p := range committed.Topics[0].Partitions {
			if err := kerr.ErrorForCode(cmp.Or(added.ErrorCode, p.ErrorCode)); err != nil {
				return fmt.Errorf("group %s: %w", c.Group, err)
			}
		}
	}
	return client.EndTransaction(ctx, kgo.TryCommit)
}
