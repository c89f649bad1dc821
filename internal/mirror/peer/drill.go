package peer

import (
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

// DrillPart is what a drill asks of a broker.
type DrillPart struct {
	// Run is that of drill Name, begun at the revision Begun; all empty for a dry run.
	Name       string        `json:"name,omitempty"`
	Run        string        `json:"run"`
	Begun      meta.Revision `json:"begun,omitempty"`
	Partitions []DrillAsk    `json:"partitions,omitempty"`
	// Offsets are to be written for groups by name.
	Offsets map[string][]DrillOffset `json:"offsets,omitempty"`
}

// DrillAsk is one partition of a drill as far as it has come.
type DrillAsk struct {
	Topic types.TopicID        `json:"topic"`
	Of    types.TopicPartition `json:"of"`
	As    types.TopicID        `json:"as"`
	Name  string               `json:"name"`
	// Timeline names the fork's history, Epoch is its first leader epoch.
	Timeline string            `json:"timeline"`
	Epoch    types.LeaderEpoch `json:"epoch"`
	// Rolled is the highest offset at which a replica has begun a segment.
	Rolled types.Offset `json:"rolled"`
	Point  ForkPoint    `json:"point"`
}

// ID identifies the mirrored partition.
func (a DrillAsk) ID() meta.PartitionID {
	return meta.PartitionID{Topic: a.Topic, Number: a.Of.Partition}
}

// Fork identifies the partition's fork.
func (a DrillAsk) Fork() meta.PartitionID {
	return meta.PartitionID{Topic: a.As, Number: a.Of.Partition}
}

// ForkPoint is where a partition's fork ends, as its leader says in LeaderEpoch.
type ForkPoint struct {
	Leader      types.BrokerID    `json:"leader"`
	LeaderEpoch types.LeaderEpoch `json:"leaderEpoch"`
	Start       types.Offset      `json:"start"`
	To          types.Offset      `json:"to"`
	LastEpoch   types.LeaderEpoch `json:"lastEpoch"` // of the record before To
	InSync      []types.BrokerID  `json:"inSync"`
	Need        int               `json:"need"` // min.insync.replicas
}

// DrillOffset is a committed offset of the fork.
type DrillOffset struct {
	types.TopicPartition
	Offset   types.Offset `json:"offset"`
	Metadata string       `json:"metadata,omitempty"`
}

// DrillAnswer is what a broker says of one partition, or of one group.
type DrillAnswer struct {
	Coverage meta.Coverage `json:"coverage,omitzero"`
	ForkPoint
	Broker      types.BrokerID       `json:"broker"`
	BrokerEpoch types.BrokerEpoch    `json:"brokerEpoch"`
	Made        meta.PromotionRecord `json:"made,omitzero"`
	End         types.Offset         `json:"end"`
	Linked      int64                `json:"linked"`
	Copied      int64                `json:"copied"`
	Group       string               `json:"group,omitempty"`
	Fault       string               `json:"fault,omitempty"`
}
