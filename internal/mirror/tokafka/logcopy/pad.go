package logcopy

import (
	"math"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
)

const (
	// paddingBytes is the most that an empty record takes before compression.
	paddingBytes = 9
	// paddingRound is how many offsets are written before they are deleted, about 16 MiB.
	paddingRound = 20_000_000
	// Kafka deletes only closed segments. Each round's timestamp is further from the previous one
	// than a usual segment.ms, so that it starts a segment. The last is more than a decade before any real record,
	// so a compacted topic, whose segment.ms is lifted to that, rolls there at the latest.
	roundStepMs = types.Millis(8 * 24 * 3_600_000)
	lastRound   = 1300
)

// pad raises Kafka's log start to the local one, by writing empty records and deleting them.
func (c *Copy) pad(k Kafka, kafka Log) error {
	if err := c.checkPadding(kafka); err != nil {
		return err
	}
	c.Written.Next = kafka.End
	for {
		round := c.Written.Next / paddingRound
		end := min(c.Plan.Trim, (round+1)*paddingRound)
		if err := c.writePadding(k, end, 1+types.Millis(min(round, lastRound))*roundStepMs); err != nil {
			return err
		}
		if err := k.DeleteBefore(end); err != nil || end == c.Plan.Trim {
			return err
		}
	}
}

// writePadding appends empty records up to an offset.
func (c *Copy) writePadding(k Kafka, end types.Offset, timestamp types.Millis) (err error) {
	pipe := newPipeline(k)
	defer func() { err = pipe.finish(err) }()
	var raw []byte
	for built := types.Offset(0); c.Written.Next < end; {
		at := c.Written.Next
		if n := min(end-at, types.Offset(max(1, c.BatchBytes/paddingBytes))); n != built {
			b := batch.NewBuilder(batch.BuilderOptions{Codec: batch.Zstd})
			for range n {
				b.Append(timestamp, []byte{}, nil) // a compacted topic needs a key
			}
			if raw, err = b.Build(); err != nil {
				return err
			}
			built = n
		}
		if err := pipe.produce(at, raw,
			batch.Producer{ID: c.Producers.Padding(), BaseSequence: int32((at - c.Plan.Begin) & math.MaxInt32)}); err != nil {
			return err
		}
		c.Written.Next = at + built
		c.Progress()
	}
	return nil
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
