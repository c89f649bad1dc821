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

// span is a range of a log.
type span struct {
	Log
	from, to types.Offset
	// only, if set, has the offsets in the range that matter, in order.
	only []types.Offset
	// aborted, if set, collects the aborted transactions that overlap what is read.
	aborted map[Aborted]bool
}

// next returns the first offset from one on that matters, or the end of the range.
func (s span) next(offset types.Offset) types.Offset {
	offset = max(offset, s.from)
	if s.only == nil {
		return min(offset, s.to)
	}
	if i, _ := slices.BinarySearch(s.only, offset); i < len(s.only) {
		return s.only[i]
	}
	return s.to
}

// startOfLast returns where up to n of the last batches below an offset begin, or the floor if there is none above it.
func startOfLast(l Log, n int, floor, end types.Offset) (types.Offset, error) {
	for to, distance := end, types.Offset(n); to > floor; distance *= 2 {
		from := max(floor, to-distance)
		var last []types.Offset
		err := each(span{Log: l, from: from, to: to}, func(b *fetched) error {
			last = append(last[max(0, len(last)+1-n):], b.BaseOffset)
			return nil
		})
		if err != nil {
			return 0, err
		}
		if len(last) > 0 {
			return max(floor, last[0]), nil
		}
		to = from
	}
	return floor, nil
}

// read returns the entries that matter.
func read(s span) (map[types.Offset]entry, error) {
	entries := map[types.Offset]entry{}
	var scratch batch.Scratch
	var text []byte
	return entries, each(s, func(b *fetched) error {
		it := batch.Records(b.raw, &scratch)
		for it.Next() {
			r := &it.Record
			if r.Offset >= s.to || s.next(r.Offset) != r.Offset {
				continue
			}
			text = fmt.Appendf(text[:0], "%t %t %x %x %x", b.IsControl(), r.Value == nil, r.Key, r.Value, r.Headers())
			entries[r.Offset] = entry{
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

// each visits the batches of a span. It fetches nothing for the offsets that do not matter.
func each(s span, visit func(*fetched) error) error {
	for from, maxBytes := s.next(s.from), firstReadBytes; from < s.to; {
		records, aborted, err := s.Fetch(from, maxBytes)
		if err != nil || len(records) == 0 {
			return err
		}
		for _, t := range aborted {
			if s.aborted != nil && t.First < s.to {
				s.aborted[t] = true
			}
		}
		end, err := visitResponse(records, aborted, from, s.to, visit)
		if err != nil {
			return err
		}
		if end == from {
			return fmt.Errorf("the response for offset %d has no whole batch", from)
		}
		from, maxBytes = s.next(end), readBytes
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
