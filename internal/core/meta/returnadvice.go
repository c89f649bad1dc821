package meta

import "tidemark/internal/core/types"

// How much of a rebuilt topic's tail is to be replayed from the vault.
const (
	ReplayAll    = "all"
	ReplayPart   = "part"   // all but the output of exactly-once applications
	ReplayNone   = "none"   // it is all such output
	ReplayReview = "review" // a replay might double records
)

// TailReplay is a plan's advice for a topic's tail.
type TailReplay struct {
	// Scope is one of the Replay constants.
	Scope string `json:"scope"`
	// Rewritten are Kafka's ids of the producers whose records applications write again.
	Rewritten []types.ProducerID `json:"rewritten,omitempty"`
	// Own are those producers' transactions that have consumed nothing, and are replayed all the same.
	Own []Transactions `json:"own,omitempty"`
	// Older is set if the rebuild also deletes records below this cluster's log start.
	Older bool `json:"older,omitempty"`
	// Repartitioned is set if Kafka's topic had been recreated with fewer partitions, so its keys belong in others.
	Repartitioned bool `json:"repartitioned,omitempty"`
	// Divergences has an element for each partition of a compacted or renumbered topic. Its offsets are local until the
	// cutover.
	Divergences []Divergence `json:"divergences,omitempty"`
}

// Transactions are those of a producer whose commit markers have the epochs from First to Last.
type Transactions struct {
	Producer types.ProducerID `json:"producerId"`
	First    int16            `json:"firstEpoch"`
	Last     int16            `json:"lastEpoch"`
}

// Divergence says where a partition's records begin that are newer than those which a return or a restore has removed.
type Divergence struct {
	TopicID types.TopicID `json:"topicId,omitzero"`
	Offset  types.Offset  `json:"offset"`
	// At is a time before any newer record was written, or 0 if that is unknown.
	At types.Millis `json:"at,omitempty"`
	// Renumbered is set if the removed records' offsets mean nothing in the partition.
	Renumbered bool `json:"renumbered,omitempty"`
	// Compacted and Trimmed are set if compaction, or a rise of the log start, may have removed newer records
	// before they were copied to Kafka.
	Compacted bool `json:"compacted,omitempty"`
	Trimmed   bool `json:"trimmed,omitempty"`
	// Stay is set if this cluster has kept the last record of each key that was written here, including tombstones.
	Stay *StayRecords `json:"stay,omitempty"`
}

// StayRecords locates the records that were written here between a failover and its return. A plan has only From.
type StayRecords struct {
	// From to To are their local offsets. At Kafka they end at KafkaEnd.
	From     types.Offset `json:"from"`
	To       types.Offset `json:"to,omitempty"`
	KafkaEnd types.Offset `json:"kafkaEnd,omitempty"`
	// CopiedAt is a time before Kafka got any of them, and FencedAt one before it got any later record.
	CopiedAt types.Millis `json:"copiedAt,omitempty"`
	FencedAt types.Millis `json:"fencedAt,omitempty"`
}

// HangingTransaction is open in a partition at Kafka, and no coordinator will end it.
type HangingTransaction struct {
	Topic       string           `json:"topic"`
	Partition   int32            `json:"partition"`
	Producer    types.ProducerID `json:"producerId"`
	Epoch       int16            `json:"producerEpoch"`
	FirstOffset types.Offset     `json:"firstOffset"`
}
