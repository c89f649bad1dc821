package meta

import (
	"slices"

	"tidemark/internal/core/types"
)

// LeftReplicasMax bounds TruncatedBroker.Left.
const LeftReplicasMax = 100

// TruncatedBroker is the last truncation of the log directories of one of Kafka's brokers.
type TruncatedBroker struct {
	Broker      types.BrokerID `json:"broker"`
	Directories []string       `json:"directories"`
	At          types.Millis   `json:"at,omitempty"`
	// Finished is false from before the first file is changed until all are durable.
	Finished bool `json:"finished"`
	// Replicas counts the broker's replicas of the partitions that were failed over.
	Replicas int `json:"replicas"`
	// LeftCount counts those that may still have a tail, and Left names the first of them.
	LeftCount int           `json:"leftCount,omitempty"`
	Left      []LeftReplica `json:"left,omitempty"`
	// MoreLeft has the others.
	MoreLeft []LeftPartitions `json:"moreLeft,omitempty"`
}

// LeftPartitions are the replicas of one topic that have the same obstacle.
type LeftPartitions struct {
	Topic      string  `json:"topic"`
	Obstacle   string  `json:"obstacle"`
	Partitions []int32 `json:"partitions"`
}

// LeftReplica is a replica that could not be truncated.
type LeftReplica struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Obstacle  string `json:"obstacle"`
}

// SetLeft records the replicas that could not be truncated. Those of one topic should be adjacent.
func (b *TruncatedBroker) SetLeft(all []LeftReplica) {
	named := min(len(all), LeftReplicasMax)
	b.LeftCount = len(all)
	b.Left = slices.Clone(all[:named])
	b.MoreLeft = nil
	for _, r := range all[named:] {
		last := len(b.MoreLeft) - 1
		if last < 0 || b.MoreLeft[last].Topic != r.Topic || b.MoreLeft[last].Obstacle != r.Obstacle {
			b.MoreLeft = append(b.MoreLeft, LeftPartitions{Topic: r.Topic, Obstacle: r.Obstacle})
			last++
		}
		b.MoreLeft[last].Partitions = append(b.MoreLeft[last].Partitions, r.Partition)
	}
}

// AllLeft returns the replicas that could not be truncated. Before release 0.7.0 they can be fewer than LeftCount.
func (b TruncatedBroker) AllLeft() []LeftReplica {
	all := slices.Clone(b.Left)
	for _, more := range b.MoreLeft {
		for _, n := range more.Partitions {
			all = append(all, LeftReplica{Topic: more.Topic, Partition: n, Obstacle: more.Obstacle})
		}
	}
	return all
}

// ObstacleOf returns why the broker's replica of a partition was left alone, or "" if that is not recorded.
func (b TruncatedBroker) ObstacleOf(tp types.TopicPartition) string {
	for _, r := range b.Left {
		if r.Topic == tp.Topic && r.Partition == tp.Partition {
			return r.Obstacle
		}
	}
	for _, more := range b.MoreLeft {
		if more.Topic == tp.Topic && slices.Contains(more.Partitions, tp.Partition) {
			return more.Obstacle
		}
	}
	return ""
}

// HasTruncated reports whether the broker's replica of a partition is known to have no tail.
func (b TruncatedBroker) HasTruncated(tp types.TopicPartition) bool {
	recorded := len(b.Left)
	for _, more := range b.MoreLeft {
		recorded += len(more.Partitions)
	}
	return b.Finished && recorded == b.LeftCount && b.ObstacleOf(tp) == ""
}
