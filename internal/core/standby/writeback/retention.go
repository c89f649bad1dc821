package writeback

import (
	"strings"

	"tidemark/internal/core/types"
)

// Retention is what a topic's settings let a broker delete. A negative limit is none.
type Retention struct {
	Compact bool
	Ms      types.Millis
	Bytes   int64
}

// NewRetention combines a cleanup policy with the limits, which apply only under delete.
func NewRetention(compact, deletes bool, ms types.Millis, bytes int64) Retention {
	if !deletes {
		ms, bytes = -1, -1
	}
	return Retention{Compact: compact, Ms: ms, Bytes: bytes}
}

// Retention returns what Kafka may delete after the return.
func (c Configs) Retention() Retention {
	policy := c.Final(CleanupPolicy)
	return NewRetention(strings.Contains(policy, "compact"), strings.Contains(policy, "delete"), types.Millis(c.Number(RetentionMs)), c.Number(RetentionBytes))
}

// Limited reports whether records expire by age or size.
func (r Retention) Limited() bool { return r.Ms >= 0 || r.Bytes >= 0 }

// IsTooOld reports whether retention.ms has passed a timestamp. Without a timestamp, Kafka
// goes by the time of the write.
func (r Retention) IsTooOld(timestamp, now types.Millis) bool {
	return r.Ms >= 0 && timestamp >= 0 && now-timestamp > r.Ms
}

// Extension returns how much longer than retention.ms the oldest records are kept here, because an outage of the
// source does not count as age. Less than a twentieth counts as none: such records were about to expire anyway.
func (r Retention) Extension(outageFrom, outageTo, now types.Millis) types.Millis {
	length := outageTo - outageFrom
	if r.Ms < 0 || now-outageTo > r.Ms || length <= r.Ms/20 {
		return 0
	}
	return length
}

// KeptBytes returns how many of the newest bytes of a log count as kept. A log that has reached
// its limit is about to lose its oldest records anyway, so a twentieth is left as a margin for
// the new batch boundaries. A compacted log gets none: its oldest records are live keys.
func (r Retention) KeptBytes(size int64) int64 {
	switch {
	case r.Bytes < 0 || size <= r.Bytes:
		return size
	case r.Compact:
		return r.Bytes
	}
	return r.Bytes - r.Bytes/20
}

// Forecast is what Kafka would do with a partition under the final settings.
type Forecast struct {
	// Kept is the local offset from which Kafka must keep the records. Due counts those below
	// it, which retention has already passed.
	Kept types.Offset
	Due  int64
	// Outlived counts those of the due records that are kept here because of the source's outage, and that Kafka
	// would delete. They end at OutlivedEnd.
	Outlived    int64        `json:",omitempty"`
	OutlivedEnd types.Offset `json:",omitempty"`
	// TooOld counts the returned records from Kept on that Kafka's retention.ms has passed.
	TooOld int64
	// Bytes is the size of Kafka's log from Kept on, of which Fillers fill empty offsets. It is
	// measured only under a size limit.
	Bytes, Fillers int64
	// Delivery is the size that Kafka's tails would have if all of their records were written again.
	Delivery int64 `json:",omitempty"`
	// Keyless counts the returned records without a key, if Kafka compacts the topic.
	Keyless      int64
	LargestBatch int64
	// Work is that of the whole copy. If filler records can be used below Sparse, Dense is the work above it.
	Work, Dense Work
	Sparse      types.Offset
	// PlainSparse takes the place of Sparse for filler records outside transactions.
	PlainSparse types.Offset `json:",omitempty"`
}

// Outgrows reports whether retention.bytes would delete records that must be kept.
func (f Forecast) Outgrows(kafka Retention) bool { return kafka.Bytes >= 0 && f.Bytes > kafka.Bytes }

// Room returns ReturnPartition.Room. Compaction is suspended during a return, so a compacted log
// can outgrow a limit that it never reaches otherwise. One that is losing records already is exempt.
func (f Forecast) Room(kafka Retention) int64 {
	if !kafka.Compact || kafka.Bytes < 0 || f.Due > 0 {
		return 0
	}
	return max(1, kafka.Bytes-f.Bytes)
}
