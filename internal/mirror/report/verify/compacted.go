package verify

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
	"tidemark/internal/protocol/source"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/logread"
)

// recordReader returns one side's records in offset order, and passes its batches to keys.
type recordReader struct {
	batches batchReader
	side    side
	keys    *keyComparison
	records map[types.Offset]batch.Record
	order   []types.Offset
	// read and bytes count the batches that are not yet in the result.
	read, bytes int64
}

// next returns the next record below to, or nil when there is none.
func (r *recordReader) next(ctx context.Context, to types.Offset) (*batch.Record, error) {
	for len(r.order) == 0 {
		raw, err := r.batches.next(ctx, to)
		if err != nil || raw == nil {
			return nil, err
		}
		raw = bytes.Clone(raw) // records point into it
		r.read, r.bytes = r.read+1, r.bytes+int64(len(raw))
		r.records = map[types.Offset]batch.Record{}
		if err := logread.RecordsOf(raw, r.records); err != nil {
			return nil, err
		}
		if err := r.keys.add(r.side, raw, r.records); err != nil {
			return nil, err
		}
		r.order = slices.DeleteFunc(slices.Sorted(maps.Keys(r.records)), func(o types.Offset) bool { return o >= to })
	}
	rec := r.records[r.order[0]]
	r.order = r.order[1:]
	return &rec, nil
}

// drain reads the rest of the records below to.
func (r *recordReader) drain(ctx context.Context, to types.Offset) error {
	for {
		if rec, err := r.next(ctx, to); rec == nil {
			return err
		}
	}
}

// walkRecords compares a compacted partition: the records that both sides have must be equal,
// and so must each key's last committed value.
func (v *verification) walkRecords(ctx context.Context, p *verified, out *status.VerifyPartition, from *types.Offset, ours, theirs batchReader) error {
	if p.keys == nil {
		p.keys = newKeyComparison(*from, p.to)
	}
	a, b := &recordReader{batches: ours, side: here, keys: p.keys}, &recordReader{batches: theirs, side: atSource, keys: p.keys}
	x, err := a.next(ctx, p.to)
	if err != nil {
		return err
	}
	y, err := b.next(ctx, p.to)
	for (x != nil || y != nil) && err == nil {
		switch {
		case y == nil || x != nil && x.Offset < y.Offset:
			x, err = a.next(ctx, p.to)
			continue
		case x == nil || y.Offset < x.Offset:
			y, err = b.next(ctx, p.to)
			continue
		case !logread.SameRecord(x, y):
			out.Difference = fmt.Sprintf("record at offset %d differs", x.Offset)
			return nil
		}
		if p.isConverted(x.Offset) {
			addRecordEqual(out, x.Offset, x.Offset+1)
		}
		*from, out.VerifiedTo = x.Offset+1, x.Offset+1
		v.result.Bytes += a.bytes
		out.Batches, out.Bytes = out.Batches+a.read, out.Bytes+a.bytes
		a.read, a.bytes = 0, 0
		v.progress()
		if x, err = a.next(ctx, p.to); err == nil {
			y, err = b.next(ctx, p.to)
		}
	}
	if err != nil {
		return err
	}
	*from, out.VerifiedTo = p.to, p.to
	return v.compareKeys(ctx, p, out, from)
}

// compareKeys reports keys whose last value differs. Either cleaner may have removed a record
// in favour of one beyond the compared range, so it first reads both logs to their ends.
func (v *verification) compareKeys(ctx context.Context, p *verified, out *status.VerifyPartition, from *types.Offset) error {
	keys := p.keys
	if keys.difference(keys.from, p.promoted) == "" {
		return nil
	}
	end, err := v.bound(ctx, p, source.Latest)
	if err != nil {
		return err
	}
	view, _ := p.part.View()
	ours := recordReader{batches: &logReader{l: p.part.Log(), at: p.to, to: view.LogEnd}, side: here, keys: keys}
	theirs := recordReader{batches: &sourceReader{v: v, p: p, at: p.to}, side: atSource, keys: keys}
	if err := ours.drain(ctx, view.LogEnd); err != nil {
		return err
	}
	if err := theirs.drain(ctx, end); err != nil {
		return err
	}
	start, err := v.bound(ctx, p, source.Earliest)
	if err != nil {
		return err
	}
	view, _ = p.part.View()
	difference := keys.difference(max(start, view.LogStart), p.promoted)
	switch {
	case difference == "":
	case !p.repeated: // a cleaner can remove a tombstone after its record was read
		p.repeated, p.keys, *from, out.RecordEqual = true, nil, types.NoOffset, nil
		return errLookAgain
	case p.promoted:
		out.Difference, out.VerifiedTo = difference, out.From
	default:
		out.VerifiedTo = out.From
		out.Difference = fmt.Sprintf("%s; run tidemark mirror refetch %s --compacted --topic %s", difference, v.result.Mirror, p.tp.Topic)
	}
	return nil
}

// wasCompacted reports whether a batch, expected at an offset, shows the work of a cleaner.
func wasCompacted(raw []byte, expected types.Offset) bool {
	if raw == nil {
		return false
	}
	h := mustHeader(raw)
	return h.BaseOffset > expected || h.IsCompacted()
}
