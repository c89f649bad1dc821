package logcopy

import (
	"errors"
	"maps"
	"slices"

	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
)

// closingSteps bounds the search for an offset at which no transaction is open.
const closingSteps = 10_000

// Close ends an unfinished copy, leaving neither padding nor open transactions in Kafka. It
// continues to the end of those transactions if it can, so that Kafka's log remains a prefix,
// and aborts them otherwise. Local transactions are decided below stable.
func (c *Copy) Close(k Kafka, kafka, local Log, stable types.Offset) error {
	if kafka.End <= c.Plan.Begin {
		return nil
	}
	if kafka.End < c.Plan.Trim {
		if err := c.checkPadding(kafka); err != nil {
			return err
		}
		return k.DeleteBefore(kafka.End)
	}
	if c.FillerRecords { // no later return continues this log, or takes any of it for Kafka's own
		err := c.AbortOpen(k)
		if err == nil {
			c.Verified = writeback.NewLogState(min(kafka.End, c.Plan.Sparse+1))
		}
		return err
	}
	err := c.Resume(k, kafka, local)
	if err == nil {
		c.Pipelined = false // so that each transaction ends at its first marker
		decided, steps := local, 0
		decided.End = stable
		err = c.writeWhile(k, decided, func() bool { steps++; return len(c.Written.Open) > 0 && steps <= closingSteps })
	}
	if err == nil {
		kafka.End = c.Written.Next
		err = c.Verify(k, kafka, local)
	}
	if stop := (*Stop)(nil); err != nil && !errors.As(err, &stop) {
		return err
	}
	return c.AbortOpen(k)
}

// AbortOpen aborts the transactions that the copy has open in Kafka. It needs no local log.
func (c *Copy) AbortOpen(k Kafka) error {
	c.inStep = false
	kafka, err := k.Log()
	if err != nil {
		return err
	}
	open, states := map[types.ProducerID]bool{}, map[types.ProducerID]writeback.ProducerState{}
	maps.Copy(states, c.Verified.Producers)
	s := scan(kafka, max(c.Plan.Begin, c.Verified.Clean))
	for ; s.next(); s.pos = s.header.NextOffset() {
		if states[s.header.ProducerID] = s.after(states[s.header.ProducerID]); s.header.IsControl() {
			delete(open, s.header.ProducerID)
		} else if s.header.IsTransactional() {
			open[s.header.ProducerID] = true
		}
	}
	if s.err != nil {
		return s.err
	}
	for _, id := range slices.Sorted(maps.Keys(open)) {
		owned, err := k.Owns(id)
		if owned {
			err = k.End(c.markerFor(id, states[id], batch.Abort))
		}
		if err != nil {
			return err
		}
	}
	return nil
}
