package takeover

import (
	"slices"

	"tidemark/internal/core/replica"
	"tidemark/internal/core/types"
)

// Orders tell the guest what a return wants of it. They follow from the stored return, so the guest keeps no state.
type Orders struct {
	// Version identifies the content. Topics is left out if the report has named the same version.
	Version string `json:"version"`
	// Return is the id of the return, and ClusterID that of its Kafka.
	Return    string `json:"return"`
	ClusterID string `json:"clusterId"`
	// Leave is set once the guest must unregister and stay away.
	Leave bool `json:"leave,omitempty"`
	// Rehearse is set until the first takeover. The guest then reports that it is waiting until it has read the standby and
	// used up producer ids.
	Rehearse bool `json:"rehearse,omitempty"`
	// Topics has every topic of the plan and that of a rehearsal, sorted. The guest moves its replicas of all others to Kafka's
	// brokers.
	Topics []TopicOrders `json:"topics,omitempty"`
}

// TopicOrders has no partitions until Kafka's topic is ready for the guest.
type TopicOrders struct {
	Name string `json:"name"`
	// ID is the topic's id at the standby, and KafkaID that at Kafka.
	ID      types.TopicID `json:"id"`
	KafkaID types.TopicID `json:"kafkaId,omitzero"`
	// IsForeign is set if this Kafka may not have issued the producer ids in the records.
	IsForeign  bool    `json:"isForeign,omitempty"`
	Partitions []Order `json:"partitions,omitempty"`
}

// IsRehearsal reports whether the topic is a temporary one, which has no records and exists only at Kafka.
func (t *TopicOrders) IsRehearsal() bool { return t.ID.IsZero() }

// Goal is what the guest does with a partition.
type Goal int8

// The goals, in their order.
const (
	// Take is to lead the partition and truncate its replicas. None of them gets a record.
	Take Goal = iota
	// Feed is to serve the standby's records. It follows once the standby has stored the proof.
	Feed
	// HandBack is to let the replicas lead that have the final end.
	HandBack
)

// Order concerns one partition.
type Order struct {
	Goal Goal `json:"goal,omitempty"`
	// Cut is the offset at which the replicas are truncated, and End that up to which the vault has Kafka's records.
	Cut types.Offset `json:"cut,omitempty"`
	End types.Offset `json:"end,omitempty"`
	// Start, if it is above Cut, becomes Kafka's log start, because the standby has no records between the two.
	Start types.Offset `json:"start,omitempty"`
	// OldStart is the highest log start of Kafka's replicas. The guest lowers none that is above it.
	OldStart types.Offset `json:"oldStart,omitempty"`
	// LowersStart is set while an earlier guest may have lowered Kafka's log start too recently for a checkpoint.
	LowersStart bool `json:"lowersStart,omitempty"`
	// Epoch is the least leader epoch that the partition must have at Kafka.
	Epoch types.LeaderEpoch `json:"epoch,omitempty"`
	// Proof is the stored one, from the goal Feed on.
	Proof Proof `json:"proof,omitzero"`
	// Follows is set if the standby's log was mirrored when the copy began. The replicas then follow its log start.
	Follows bool `json:"follows,omitempty"`
	// Promoted has the first epoch of such a log after its promotion, and the offset at which its mirrored records end.
	Promoted replica.EpochEnd `json:"promoted,omitzero"`
	// Final is the end of the fenced log, with the goal HandBack.
	Final types.Offset `json:"final,omitempty"`
}

// Lowers reports whether a log start may be Kafka's old one, which would hide records that the replicas get.
func (o Order) Lowers(logStart types.Offset) bool {
	return logStart > max(o.Cut, o.Start) && logStart <= o.End
}

// Proof says that all of a partition's replicas have been truncated.
type Proof struct {
	// Replicas are in the order of the assignment, without the guest.
	Replicas []types.BrokerID `json:"replicas,omitempty"`
	// BrokerEpochs are theirs at that time, in the same order.
	BrokerEpochs []types.BrokerEpoch `json:"brokerEpochs,omitempty"`
	// Epoch is the leader epoch in which they have shown it.
	Epoch types.LeaderEpoch `json:"epoch,omitempty"`
}

// Exists reports whether the value is a proof.
func (p Proof) Exists() bool { return len(p.Replicas) > 0 }

// brokerEpoch returns that of a replica, or -1.
func (p Proof) brokerEpoch(id types.BrokerID) types.BrokerEpoch {
	if i := slices.Index(p.Replicas, id); i >= 0 && i < len(p.BrokerEpochs) {
		return p.BrokerEpochs[i]
	}
	return -1
}

// Report is what the guest sends with each request for orders.
type Report struct {
	// Version and Return are those of the orders that it has, if any.
	Version string `json:"version,omitempty"`
	Return  string `json:"return,omitempty"`
	// BrokerEpoch is that of its registration while that is unfenced, and otherwise 0. A later guest has a higher one.
	BrokerEpoch types.BrokerEpoch `json:"brokerEpoch,omitempty"`
	// Waiting says why it cannot work at all, or is empty.
	Waiting string `json:"waiting,omitempty"`
	// Topics has those for whose partitions it has orders.
	Topics []TopicReport `json:"topics,omitempty"`
}

// TopicReport has an element of Copied and of Epochs for each partition.
type TopicReport struct {
	Name    string        `json:"name"`
	KafkaID types.TopicID `json:"kafkaId"`
	// Copied is the lowest log end of the proved replicas. It is types.NoOffset unless all of them are fetching.
	Copied []types.Offset `json:"copied"`
	// Epochs are Kafka's leader epochs, or types.NoLeaderEpoch where the guest does not lead alone.
	Epochs []types.LeaderEpoch `json:"epochs"`
	// Proofs has those that the orders do not have yet, by partition.
	Proofs map[int32]Proof `json:"proofs,omitempty"`
	// Obstacles has, by partition, what keeps it from its goal.
	Obstacles map[int32]Obstacle `json:"obstacles,omitempty"`
}

// Obstacle keeps a partition from its goal.
type Obstacle struct {
	// Text completes "topic-0: ".
	Text string `json:"text"`
	// Halt is the code with which the return must halt. It is empty if the obstacle can pass.
	Halt string `json:"halt,omitempty"`
	// LogStart, if it is set, must become the order's OldStart, so that any later guest recognizes it after a broker's crash.
	LogStart types.Offset `json:"logStart,omitempty"`
}
