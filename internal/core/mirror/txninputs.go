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

// reader is a transaction that consumed a partition.
type reader struct {
	part     int          // the partition of the offsets topic that has its marker
	marker   types.Offset // NoOffset if it lies below the facts
	known    types.Millis
	consumed types.Offset
	// open is set instead of marker if the transaction has no marker yet.
	open *TxnOpen
}

func readersByInput(parts []TxnFacts) map[types.TopicPartition][]reader {
	out := map[types.TopicPartition][]reader{}
	for i := range parts {
		for _, in := range parts[i].OlderInputs {
			out[in.TopicPartition] = append(out[in.TopicPartition], reader{i, types.NoOffset, parts[i].FromKnown, in.Offset, nil})
		}
		for _, e := range parts[i].Ends {
			for _, in := range e.Inputs {
				out[in.TopicPartition] = append(out[in.TopicPartition], reader{i, e.At, e.KnownBy, in.Offset, nil})
			}
		}
		for j, o := range parts[i].Open {
			for _, in := range o.Inputs {
				out[in.TopicPartition] = append(out[in.TopicPartition], reader{i, types.NoOffset, Never, in.Offset, &parts[i].Open[j]})
			}
		}
	}
	return out
}

// dropReaders drops the transactions that consumed a dropped part, or the records truncated with its marker.
func (c *cutter) dropReaders(p part) *Refusal {
	input := &c.parts[p.at]
	if p.end == nil || len(c.readers[input.TopicPartition]) == 0 {
		return nil
	}
	return c.dropReadersFrom(p.at, input.firstOf(p.end), p.unmarked, p.cause)
}

// dropReadersOfMissing drops the transactions that consumed records that are not mirrored, or whose marker is not.
func (c *cutter) dropReadersOfMissing(i int) *Refusal {
	if c.rules.IgnoresMissingInput {
		return nil
	}
	input := &c.parts[i]
	lost := input.End
	for _, o := range input.Open {
		lost = min(lost, o.First)
	}
	return c.dropReadersFrom(i, lost, input.CompleteAt, cause{part: i})
}

// dropReadersFrom drops the transactions that consumed a partition beyond an offset, which no read_committed consumer
// could pass yet at a time.
func (c *cutter) dropReadersFrom(i int, lost types.Offset, unreadable types.Millis, why cause) *Refusal {
	input := &c.parts[i]
	for _, r := range c.readers[input.TopicPartition] {
		switch {
		case r.consumed <= lost, c.before(r.known, unreadable):
		case r.open != nil:
			c.abandon(r.open.Producer, why)
		case r.marker >= 0:
			c.lower(r.part, r.marker, why)
		default:
			return &Refusal{UnknownTransactions, fmt.Sprintf(
				"%s would lack records from offset %d on, and the transactions that consumed them are older than the retained "+
					"history: fail over with --no-consistent", input.TopicPartition, lost)}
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
