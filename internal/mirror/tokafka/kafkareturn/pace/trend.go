package pace

import (
	"slices"

	"tidemark/internal/core/types"
)

// trendMs is how long a partition must lose ground to count as falling behind.
const trendMs = 20_000

// Trend follows the backlogs of the partitions that are being copied.
type Trend map[types.TopicPartition]sample

type sample struct {
	at          types.Millis
	copied, end types.Offset
	gaps        int64
	behind      bool
}

// Observe records a partition's progress. One that waits for its turn, or for Kafka, is not falling behind. Nor is one
// whose count of gaps rises: compaction is suspended, so the newer records have none and are copied faster.
func (t Trend) Observe(now types.Millis, tp types.TopicPartition, copied, end types.Offset, gaps int64) {
	old, known := t[tp]
	next := sample{at: now, copied: copied, end: end, gaps: gaps}
	switch {
	case !known || copied >= old.end:
		t[tp] = next
	case now-old.at >= trendMs:
		advance := copied - old.copied
		next.behind = advance > 0 && end-old.end > advance && gaps == old.gaps
		t[tp] = next
	}
}

// Behind returns the topics that grow faster than they are copied, sorted.
func (t Trend) Behind() (topics []string) {
	for tp, s := range t {
		if s.behind {
			topics = append(topics, tp.Topic)
		}
	}
	slices.Sort(topics)
	return slices.Compact(topics)
}
