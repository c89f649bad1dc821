package meta

import "tidemark/internal/core/types"

// How much of a rebuilt topic's tail is to be replayed from the vault.
const (
	ReplayAll    = "all"
	ReplayPart   = "part"   // all but the output of exactly-once applications
	ReplayNone   = "none"   // it is all such output
	ReplayReview = "review" // a replay might double records
)

// TailReplay is a plan's advice for the tail that a rebuild deletes at Kafka.
type TailReplay struct {
	// Scope is one of the Replay constants.
	Scope string `json:"scope"`
	// Rewritten are Kafka's ids of the producers whose records applications write again.
	Rewritten []types.ProducerID `json:"rewritten,omitempty"`
	// Older is set if the rebuild also deletes records below this cluster's log start.
	Older bool `json:"older,omitempty"`
}

// HangingTransaction is open in a partition at Kafka, and no coordinator will end it.
type HangingTransaction struct {
	Topic       string           `json:"topic"`
	Partition   int32            `json:"partition"`
	Producer    types.ProducerID `json:"producerId"`
	Epoch       int16            `json:"producerEpoch"`
	FirstOffset types.Offset     `json:"firstOffset"`
}
