package lossguard

import (
	"cmp"
	"fmt"
	"slices"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
)

// entry is a record or a marker.
type entry struct {
	origin       origin
	content, key digest
	// committed is set for a record that a read_committed consumer gets.
	committed, tombstone bool
}

// origin distinguishes an entry from an equal one that was written again.
type origin struct {
	epoch     types.LeaderEpoch
	producer  types.ProducerID
	timestamp types.Millis
}

// excerpt is the part of a log that has been read.
type excerpt struct {
	entries map[types.Offset]entry
	aborted map[Aborted]bool
}

// read adds a range.
func (e *excerpt) read(l Log, from, to types.Offset) error {
	if e.entries == nil {
		e.entries, e.aborted = map[types.Offset]entry{}, map[Aborted]bool{}
	}
	var scratch batch.Scratch
	var text []byte
	return each(l, from, to, e.aborted, func(b *fetched) error {
		it := batch.Records(b.raw, &scratch)
		for it.Next() {
			r := &it.Record
			if r.Offset < from || r.Offset >= to {
				continue
			}
			text = fmt.Appendf(text[:0], "%t %t %x %x %x", b.IsControl(), r.Value == nil, r.Key, r.Value, r.Headers())
			e.entries[r.Offset] = entry{
				origin: origin{b.PartitionLeaderEpoch, b.ProducerID, r.Timestamp}, content: digestOf(text), key: digestOf(r.Key),
				committed: !b.IsControl() && !b.aborted, tombstone: r.Value == nil,
			}
		}
		return it.Err()
	})
}

// fetched is a batch.
type fetched struct {
	batch.Header
	raw     []byte
	aborted bool
}

func (b *fetched) commits() bool {
	marker, err := batch.ParseMarker(b.raw)
	return b.IsControl() && err == nil && marker.Kind == batch.Commit
}

// each visits the batches that have offsets in a range. It adds the aborted transactions that begin below the end
// of the range and do not end before it to a set, if one is given.
func each(l Log, from, to types.Offset, overlapping map[Aborted]bool, visit func(*fetched) error) error {
	for maxBytes := firstReadBytes; from < to; maxBytes = readBytes {
		records, aborted, err := l.Fetch(from, maxBytes)
		if err != nil || len(records) == 0 {
			return err
		}
		for _, t := range aborted {
			if overlapping != nil && t.First < to {
				overlapping[t] = true
			}
		}
		next, err := visitResponse(records, aborted, from, to, visit)
		if err != nil {
			return err
		}
		if next == from {
			return fmt.Errorf("the response for offset %d has no whole batch", from)
		}
		from = next
	}
	return nil
}

// visitResponse returns the offset from which to continue.
func visitResponse(
	records []byte, aborted []Aborted, from, to types.Offset, visit func(*fetched) error,
) (types.Offset, error) {
	slices.SortFunc(aborted, func(a, b Aborted) int { return cmp.Compare(a.First, b.First) })
	aborting := map[types.ProducerID]bool{}
	for it := batch.Iterate(records); it.Next(); {
		b := fetched{Header: it.Header, raw: it.Raw}
		if b.BaseOffset >= to {
			return to, nil
		}
		if b.NextOffset() <= from {
			continue
		}
		for ; len(aborted) > 0 && aborted[0].First < b.NextOffset(); aborted = aborted[1:] {
			aborting[aborted[0].Producer] = true
		}
		b.aborted = b.IsTransactional() && aborting[b.ProducerID]
		if b.IsControl() {
			delete(aborting, b.ProducerID)
		}
		if err := batch.VerifyCRC(b.raw); err != nil {
			return from, fmt.Errorf("offset %d: %w", b.BaseOffset, err)
		}
		if err := visit(&b); err != nil {
			return from, err
		}
		from = b.NextOffset()
	}
	return from, nil
}
