package status

import (
	"crypto/sha256"
	"encoding/base64"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

// Why a replica at Kafka cannot be truncated.
const (
	ObstacleOpenTransaction = "open-transaction"
	ObstacleCompacted       = "compacted"
	ObstacleTiered          = "tiered"
	ObstacleLogStart        = "log-start"
	ObstacleDifferent       = "different"
	ObstacleUnreadable      = "unreadable"
	ObstacleMoving          = "moving"
	ObstacleOtherTopic      = "other-topic"
	ObstacleKeptTransaction = "kept-transaction"
	ObstacleReturnBegun     = "return-begun"
	ObstacleUnavailable     = "unavailable"
)

// TruncationQuery asks how far the replicas of a stopped broker agree with this cluster.
type TruncationQuery struct {
	ClusterID string       `json:"clusterId"`
	Replicas  []ReplicaEnd `json:"replicas"`
}

// ReplicaEnd describes a replica at Kafka.
type ReplicaEnd struct {
	Topic     string        `json:"topic"`
	Partition int32         `json:"partition"`
	TopicID   types.TopicID `json:"topicId,omitzero"`
	LogEnd    types.Offset  `json:"logEnd"`
	// End is the end of the part that may still agree.
	End types.Offset `json:"end"`
	// Epoch is the leader epoch of the record before End, or -1.
	Epoch types.LeaderEpoch `json:"epoch"`
	// Gaps are in order. They ask for the records that this cluster has where the replica has none.
	Gaps []LogGap `json:"gaps,omitempty"`
}

// LogGap is the offsets from one on and below another, at which a replica has no record.
type LogGap struct {
	From types.Offset `json:"from"`
	To   types.Offset `json:"to"`
}

// GapRecord is a committed record that this cluster has in a replica's gap.
type GapRecord struct {
	Offset types.Offset `json:"offset"`
	// Key is a digest of its key.
	Key       string `json:"key"`
	Tombstone bool   `json:"tombstone,omitempty"`
}

// GapKey returns the Key of a GapRecord.
func GapKey(key []byte) string {
	sum := sha256.Sum256(key)
	return base64.RawStdEncoding.EncodeToString(sum[:15])
}

// TruncationPoints has an element for each replica of a query, in its order.
type TruncationPoints struct {
	Points []TruncationPoint `json:"points"`
}

// TruncationPoint relates a replica to the records that were mirrored.
type TruncationPoint struct {
	// FailedOver is false for a partition that is not to be truncated. The other fields are then empty.
	FailedOver bool   `json:"failedOver"`
	Obstacle   string `json:"obstacle,omitempty"`
	// Epoch is the largest mirrored epoch that is not above the replica's, and End is where its records end,
	// or the replica's End if that is lower.
	Epoch     types.LeaderEpoch `json:"epoch"`
	End       types.Offset      `json:"end"`
	Compacted bool              `json:"compacted,omitempty"`
	// Last is the last batch that both should have, if this cluster still has it.
	Last *BatchIdentity `json:"last,omitempty"`
	// Aborted are the transactions that are open after that batch, and that were aborted here.
	Aborted []SpanningTransaction `json:"aborted,omitempty"`
	// Digests are those of the tails that a majority of the replicas here has saved.
	// Covered is set if one of them has the replica's last record.
	Digests []string `json:"digests,omitempty"`
	Covered bool     `json:"covered,omitempty"`
	// FirstSavedAt is when a tail of the partition was first saved, or 0.
	FirstSavedAt types.Millis `json:"firstSavedAt,omitempty"`
	// ReadsGaps is always set. Without it, the command of release 0.10.0 sends no query with gaps.
	ReadsGaps bool `json:"readsGaps,omitempty"`
	// InGaps has the last record of each key in the query's gaps, up to the offset GapsEnd.
	InGaps  []GapRecord  `json:"inGaps,omitempty"`
	GapsEnd types.Offset `json:"gapsEnd,omitempty"`
}

// BatchIdentity tells one batch from another.
type BatchIdentity struct {
	Offset types.Offset      `json:"offset"`
	Epoch  types.LeaderEpoch `json:"epoch"`
	CRC    uint32            `json:"crc"`
	// Rewritten is set if compaction has changed the batch, and with it the checksum.
	Rewritten bool `json:"rewritten,omitempty"`
}

// SpanningTransaction begins before a tail and ends after its start.
type SpanningTransaction struct {
	Producer    types.ProducerID `json:"producerId"`
	FirstOffset types.Offset     `json:"firstOffset"`
}

// TailHeader precedes a tail's batches in an upload, as one line of JSON.
type TailHeader struct {
	ClusterID string        `json:"clusterId"`
	Topic     string        `json:"topic"`
	Partition int32         `json:"partition"`
	TopicID   types.TopicID `json:"topicId,omitzero"`
	// Point to To are the offsets to be removed. The batches from From to Point begin transactions that commit there.
	From  types.Offset `json:"from"`
	Point types.Offset `json:"point"`
	To    types.Offset `json:"to"`
	// LastEpoch is the leader epoch of the last batch.
	LastEpoch types.LeaderEpoch `json:"lastEpoch"`
	Bytes     int64             `json:"bytes"`
	// Digest is the SHA-256 of the batches, in hexadecimal.
	Digest string `json:"digest"`
}

// TruncationReport says that a broker's truncation has begun or finished.
type TruncationReport struct {
	ClusterID string               `json:"clusterId"`
	Broker    meta.TruncatedBroker `json:"broker"`
}

// TruncationStatus lists Kafka's brokers that have been truncated since the last failover.
type TruncationStatus struct {
	Mirror  string                 `json:"mirror"`
	Brokers []meta.TruncatedBroker `json:"brokers"`
	// KnownBrokers is how many brokers Kafka had when it was last reached, or 0 if that is unknown.
	KnownBrokers int `json:"knownBrokers"`
	// UnseenReplicas is how many of Kafka's replicas of the failed-over partitions were in no truncated log directory.
	UnseenReplicas int `json:"unseenReplicas"`
	// Secured is set if Kafka needs TLS or SASL.
	Secured bool `json:"secured,omitempty"`
}
