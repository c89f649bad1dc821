package meta

import (
	"slices"

	"tidemark/internal/core/types"
)

// LeftReplicasMax bounds the replicas that a TruncatedBroker names.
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
}

// LeftReplica is a replica that could not be truncated.
type LeftReplica struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Obstacle  string `json:"obstacle"`
}

// HasTruncated reports whether the broker's replica of a partition is known to have no tail.
func (b TruncatedBroker) HasTruncated(tp types.TopicPartition) bool {
	isLeft := slices.ContainsFunc(b.Left, func(r LeftReplica) bool {
		return r.Topic == tp.Topic && r.Partition == tp.Partition
	})
	return b.Finished && !isLeft && b.LeftCount == len(b.Left)
}
