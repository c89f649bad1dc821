package logcopy

import (
	"math"

	"tidemark/internal/batch"
	"tidemark/internal/core/types"
)

// paddingBytes is the most that an empty record takes before compression.
const paddingBytes = 9

// pad raises Kafka's log start to the local one, by writing empty records and deleting them.
func (c *Copy) pad(k Kafka, kafka Log) error {
	if err := c.checkPadding(kafka); err != nil {
		return err
	}
	var raw []byte
	for at, built := kafka.End, types.Offset(0); at < c.Plan.Trim; at += built {
		if n := min(c.Plan.Trim-at, types.Offset(max(1, c.BatchBytes/paddingBytes))); n != built {
			b := batch.NewBuilder(batch.BuilderOptions{Codec: batch.Zstd})
			for range n {
				b.Append(1, []byte{}, nil) // a compacted topic needs a key
			}
			var err error
			if raw, err = b.Build(); err != nil {
				return err
			}
			built = n
		}
		if err := produceAt(k, at, raw, batch.Producer{ID: c.Producers.Padding(), BaseSequence: int32((at - c.Plan.Begin) & math.MaxInt32)}); err != nil {
			return err
		}
		c.Written.Next = at + built
		c.Progress()
	}
	return k.DeleteBefore(c.Plan.Trim)
}

// checkPadding makes sure that nobody else's records are deleted with the padding.
func (c *Copy) checkPadding(kafka Log) error {
	kafka.End = min(kafka.End, c.Plan.Trim)
	s := scan(kafka, c.Plan.Begin)
	for ; s.batch(); s.pos = s.header.NextOffset() {
		if s.header.ProducerID != c.Producers.Padding() {
			return foreign(&s.header)
		}
	}
	return s.err
}
