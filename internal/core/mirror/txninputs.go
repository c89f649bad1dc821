package mirror

import (
	"fmt"
	"slices"

	"tidemark/internal/core/types"
)

// Input says that a transaction consumed a partition up to, and excluding, Offset.
type Input struct {
	types.TopicPartition
	Offset types.Offset
}

// reader is a committed transaction that consumed a partition.
type reader struct {
	part     int          // the partition of the offsets topic that has its marker
	marker   types.Offset // NoOffset if it lies below the facts
	known    types.Millis
	consumed types.Offset
}

func readersByInput(parts []TxnFacts) map[types.TopicPartition][]reader {
	out := map[types.TopicPartition][]reader{}
	for i := range parts {
		for _, in := range parts[i].OlderInputs {
			out[in.TopicPartition] = append(out[in.TopicPartition], reader{i, types.NoOffset, parts[i].FromKnown, in.Offset})
		}
		for _, e := range parts[i].Ends {
			for _, in := range e.Inputs {
				out[in.TopicPartition] = append(out[in.TopicPartition], reader{i, e.At, e.KnownBy, in.Offset})
			}
		}
	}
	return out
}

// dropReaders drops the transactions that consumed a dropped part, or the records truncated
// with its marker. Input that was never mirrored needs no rule here: a marker is only kept
// if every other partition was complete after it.
func (c *cutter) dropReaders(p part) *Refusal {
	input := &c.parts[p.at]
	readers := c.readers[input.TopicPartition]
	if p.end == nil || len(readers) == 0 {
		return nil
	}
	lost := input.firstOf(p.end)
	for _, r := range readers {
		switch {
		case r.consumed <= lost, c.before(r.known, p.unmarked): // read_committed cannot pass an open transaction
		case r.marker >= 0:
			c.lower(r.part, r.marker)
		default:
			return &Refusal{UnknownTransactions, fmt.Sprintf(
				"%s would be truncated at offset %d, and the transactions that consumed it are older than the retained history: fail over without --consistent",
				input.TopicPartition, p.end.At)}
		}
	}
	return nil
}

// firstOf is the lowest offset that a marker's transaction can have in the partition.
func (f *TxnFacts) firstOf(e *TxnEnd) types.Offset {
	oldest := slices.IndexFunc(f.Ends, func(o TxnEnd) bool { return o.Producer == e.Producer })
	switch {
	case f.From > f.Start && f.Ends[oldest].At == e.At:
		return f.Start // it may have begun below the facts
	case e.First < 0:
		return e.At
	}
	return e.First
}
