package mirror

import (
	"tidemark/internal/core/mutation"
	"tidemark/internal/core/types"
)

// Policy is what a mirrored partition is told by its mirror's settings and its topic.
type Policy struct {
	// ClusterID and TopicID are ours; the topic id is the source's, kept (R26).
	ClusterID string
	TopicID   types.TopicID
	// Me is this broker; it is the whole ISR after a realign (R20).
	Me          types.BrokerID
	BrokerEpoch types.BrokerEpoch
	// EpochHeadroom is mirror.epoch.headroom (R21), 0 or more.
	EpochHeadroom int32
	// ContinueOverGaps is gap.policy=continue (R28).
	ContinueOverGaps bool
	// KeepHistory: the mirror has its own retention, so the log start does not follow the source's.
	KeepHistory bool
	// Compacted and DeleteRetention are the topic's cleanup.policy and
	// delete.retention.ms: a mirror away for longer says COMPACTION_GAP (R28).
	Compacted       bool
	DeleteRetention types.Millis
	// SeenEvery is how often changed source facts are written to the record, at
	// least; 0 never.
	SeenEvery types.Millis
	// SharesFacts is set if the machine's owner saves UnsavedOffsets more often than that.
	SharesFacts bool
	// CountsRewrites is set if the record can store MirrorState.Rewrites.
	CountsRewrites bool
	// Consented is the start id for which an operator's plan covers what the
	// adoption takes (R24); empty for none.
	Consented string
	// Rules switches rules off in tests.
	Rules Rules
}

// DefaultPromotionStep is mirror.promotion.step's default (R23).
const DefaultPromotionStep = 16

// Rules are the rules that the simulator and tests can disable.
type Rules = mutation.MirrorCore
