package kafkastate

import (
	"context"
	"slices"

	"tidemark/internal/core/types"
	"tidemark/internal/protocol/source"
)

// producersPerRequest bounds the partitions of one DescribeProducers request.
const producersPerRequest = 1000

// Transactors has, for each topic, when each transactional producer last wrote a record or a marker to it.
// Kafka forgets a producer after producer.id.expiration.ms.
type Transactors map[string]map[types.ProducerID]types.Millis

// Read adds the topics that a user may read and that are not yet included.
func (all Transactors) Read(ctx context.Context, kafka source.Writer) error {
	md, err := kafka.Metadata(ctx, nil)
	if err != nil {
		return err
	}
	byLeader := map[types.BrokerID][]types.TopicPartition{}
	for _, t := range md.Topics {
		for n, p := range t.Partitions {
			if all[t.Name] == nil && p.Leader != types.NoBroker {
				byLeader[p.Leader] = append(byLeader[p.Leader], types.TopicPartition{Topic: t.Name, Partition: int32(n)})
			}
		}
	}
	for leader, partitions := range byLeader {
		for some := range slices.Chunk(partitions, producersPerRequest) {
			described, err := kafka.Producers(ctx, leader, some)
			if err != nil {
				return err
			}
			for tp, producers := range described {
				all.add(tp.Topic, producers)
			}
		}
	}
	return nil
}

func (all Transactors) add(topic string, producers []source.Producer) {
	if all[topic] == nil {
		all[topic] = map[types.ProducerID]types.Millis{}
	}
	for _, p := range producers {
		if p.Transactional {
			all[topic][p.ID] = max(all[topic][p.ID], p.LastAt)
		}
	}
}

// Since returns the producers that have written to a topic since a time, sorted.
func (all Transactors) Since(topic string, since types.Millis) (producers []types.ProducerID) {
	for id, last := range all[topic] {
		if last >= since {
			producers = append(producers, id)
		}
	}
	slices.Sort(producers)
	return producers
}
