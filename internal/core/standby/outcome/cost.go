package outcome

import "tidemark/internal/core/types"

// Cost estimates what an operation takes at Kafka.
type Cost struct {
	// Padding counts the empty records that raise log starts. They are deleted as they are written.
	Padding int64 `json:"padding"`
	// DiskBytes is what is written, on all replicas together.
	DiskBytes int64 `json:"diskBytes"`
	// Ms is the estimated time, at the measured round trip and the present write rate.
	Ms types.Millis `json:"ms"`
	// Endless is set if the applications write faster than the copy. Ms is then the time without their writes.
	Endless bool `json:"endless,omitempty"`
}

const (
	fillerBytes = 78
	// A padding record takes less than a byte. Kafka removes deleted segments every five minutes by default.
	paddingBytesMax = 300_000_000
)

// DiskBytes returns what the copy adds to one replica at Kafka, after padding a number of offsets.
func (log Log) DiskBytes(padding int64) int64 {
	if log.IsFetched {
		return log.Bytes
	}
	return min(padding, paddingBytesMax) + log.Bytes + log.Fillers*fillerBytes
}

func costOf(before, after State, facts Facts) (c Cost) {
	c.Ms, c.Endless = facts.Ms, facts.Endless
	for name, next := range after.Topics {
		old := before.Topics[name]
		for n, start := range next.Starts {
			log := facts.Logs[types.TopicPartition{Topic: name, Partition: int32(n)}]
			_, end := old.span(n)
			if next.ID.IsZero() {
				end = 0
			}
			padding := between(end, start)
			if next.Renumbered || log.IsFetched {
				padding, log.Fillers = 0, 0
			}
			c.Padding += padding
			c.DiskBytes += log.DiskBytes(padding) * int64(max(1, next.Replicas))
		}
	}
	return c
}
