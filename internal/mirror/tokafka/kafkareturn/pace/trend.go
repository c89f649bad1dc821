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
	behind      bool
}

// Observe records a partition's progress. One that waits for its turn, or for Kafka, is not falling behind.
func (t Trend) Observe(now types.Millis, tp types.TopicPartition, copied, end types.Offset) {
	old, known := t[tp]
	switch {
	case !known || copied >= old.end:
		t[tp] = sample{at: now, copied: copied, end: end}
	case now-old.at >= trendMs:
		advance := copied - old.copied
		t[tp] = sample{at: now, copied: copied, end: end, behind: advance > 0 && end-old.end > advance}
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
