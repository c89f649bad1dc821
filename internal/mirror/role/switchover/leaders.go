package switchover

import (
	"cmp"
	"context"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/follow/copier"
	"tidemark/internal/mirror/host"
	"tidemark/internal/protocol/source"
)

// sourceLeaders records which of the source's brokers run Tidemark.
type sourceLeaders map[types.BrokerID]bool

// find is copier.FindLeader with one request for each broker instead of each partition.
func (known sourceLeaders) find(ctx context.Context, client host.Source, tp types.TopicPartition, md *source.Metadata, t *source.Topic) (leader types.BrokerID, tidemark bool, err error) {
	if t != nil && t.Code == 0 && int(tp.Partition) < len(t.Partitions) {
		leader = t.Partitions[tp.Partition].Leader
		if tidemark, ok := known[leader]; ok {
			return leader, tidemark, nil
		}
	}
	if leader, tidemark, err = copier.FindLeader(ctx, client, tp, md, t); err == nil {
		known[leader] = tidemark
	}
	return leader, tidemark, err
}

// askEach asks the source's brokers concurrently, because its clients are waiting.
func askEach[B, R any](ctx context.Context, brokers []B, ask func(B) (R, error)) ([]R, error) {
	responses, failures := make([]R, len(brokers)), make([]error, len(brokers))
	err := clock.Each(ctx, len(brokers), source.BrokersAtOnce, func(i int) { responses[i], failures[i] = ask(brokers[i]) })
	return responses, cmp.Or(append(failures, err)...)
}

// currentMetadata avoids a broker that has lost its controller. The ends of its former partitions would stand still
// and be reached here, although their new leaders have more records.
func currentMetadata(ctx context.Context, client host.Source) (*source.Metadata, error) {
	if kafka, isKafka := client.(host.KafkaSource); isKafka {
		return kafka.CurrentMetadata(ctx, nil)
	}
	return client.Metadata(ctx, nil)
}
