package meta

import "tidemark/internal/core/types"

// ClientCopy is what a return or a restore stores because it writes to Kafka as its client. Like its parts for topics
// and partitions, it has no key of its own in the JSON.
type ClientCopy struct {
	// Markers is set if the user may send WriteTxnMarkers, and Direct if that also ends transactions.
	Markers bool `json:"markers,omitempty"`
	Direct  bool `json:"direct,omitempty"`
	// Pipelined is set if writes may be sent without waiting, and transactions merged.
	Pipelined bool `json:"pipelined,omitempty"`
	// Fillers is the step of writing and removing filler records. It is empty once none are left.
	Fillers string `json:"fillers,omitempty"`
	// Probed are the topics whose limits may be lifted at Kafka to find a topic operator, sorted. It is never modified.
	Probed []string `json:"probed,omitempty"`
	// OldProducerIDs, if positive, is the producer id below which a new Kafka must issue none.
	OldProducerIDs types.ProducerID `json:"oldProducerIds,omitempty" level:"14"`
}

// ClientTopic is a topic's part of ClientCopy.
type ClientTopic struct {
	// LargestBatch is the size of the largest batch that the plan has to write.
	LargestBatch int64 `json:"largestBatch,omitempty"`
	// Rejected holds an undo's planned settings while it does with simpler ones, because Kafka's policy rejected them.
	Rejected []ReturnSetting `json:"rejected,omitempty"`
	// UnderRetention is set while the copy does without lifting the limits on timestamps, because its records are recent.
	UnderRetention bool `json:"underRetention,omitempty"`
	// Renumber is set if only the committed records are written, without gaps.
	Renumber bool `json:"renumber,omitempty"`
	// Series is the id of the aborted return that began to renumber the topic, if there is one.
	Series string `json:"series,omitempty"`
	// Placed explains the group offsets that aborted returns may have left at Kafka.
	Placed []PlacedOffset `json:"placed,omitempty"`
	// RaisesEpochs is set if elections take Kafka's leader epochs above those that clients know. Otherwise a handover
	// hides the topic's epochs from them.
	RaisesEpochs bool `json:"raisesEpochs,omitempty"`
	// Recopy is set if the local topic cannot continue as a mirror of Kafka's. After a guest, its replacement gets its logs.
	Recopy bool `json:"recopy,omitempty"`
}

// ClientPartition is a partition's part of ClientCopy.
type ClientPartition struct {
	// If Trim is above Begin, the log is padded to Trim and starts there.
	Trim types.Offset `json:"trim,omitempty"`
	// Sparse, if positive, is the offset below which empty offsets get filler records.
	Sparse types.Offset `json:"sparse,omitempty"`
	// PlainFillers is set if those are outside transactions, and the offset Sparse has a record instead of a marker.
	PlainFillers bool `json:"plainFillers,omitempty"`
	// Room, if positive, is how many bytes may follow Goal before retention.bytes deletes live keys.
	Room int64 `json:"room,omitempty"`
	// DenseEnd is recorded with Verified if the topic is renumbered. It is where Kafka's log then ends.
	DenseEnd types.Offset `json:"denseEnd,omitempty"`
	// Order has Kafka's replicas in the order that they get back after the elections. It is stored before the first one.
	Order []types.BrokerID `json:"order,omitempty"`
	// KnownEpoch is the highest leader epoch of the partition that a restore replaces.
	KnownEpoch types.LeaderEpoch `json:"knownEpoch,omitempty"`
}
