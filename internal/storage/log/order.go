package log

import "tidemark/internal/core/types"

// inOrder shortens the result of a read to the batches whose offsets fit between those of their neighbours. No checksum
// covers a base offset. A raised one makes its batch overlap the next, and a lowered one the previous. It returns
// errMisplaced if the read begins at such a pair, or has passed over one in search of its first batch.
func (p *pin) inOrder(from, recoveryPoint types.Offset, c Chunk) (Chunk, error) {
	if p.size == 0 || from >= recoveryPoint { // those were checked when they were written, seconds ago
		return c, nil
	}
	begin, end, err := p.rangeOf(from, c)
	if err != nil {
		return Chunk{FirstOffset: from}, err
	}
	skipsOffsets := len(c.Slices) == 0 || c.FirstOffset > from
	at, found, err := p.firstOverlap(from, begin, end, skipsOffsets)
	switch {
	case err != nil:
		return Chunk{FirstOffset: from}, err
	case !found:
		return c, nil
	case at <= begin || len(c.Slices) == 0:
		return Chunk{FirstOffset: from}, &badBatch{p.seg.path(logSuffix), errMisplaced}
	case at < end:
		c.Slices[0].Len, c.Bytes, c.Partial = at-begin, int(at-begin), true
	}
	return c, nil
}

// rangeOf returns the bytes that a read has chosen. If it has chosen none, they are those of the batch at which it has stopped.
func (p *pin) rangeOf(from types.Offset, c Chunk) (begin, end int64, err error) {
	if len(c.Slices) > 0 {
		return c.Slices[0].Pos, c.Slices[0].Pos + c.Slices[0].Len, nil
	}
	h, begin, ok, err := p.locate(from, 0)
	if !ok {
		return begin, begin, err
	}
	return begin, begin + int64(h.Size()), err
}

// firstOverlap compares the batches in [begin, end) with their neighbours, and returns the position of the earlier batch of
// the first pair that overlaps. A pair that lies wholly before begin counts only if the read skips offsets.
func (p *pin) firstOverlap(from types.Offset, begin, end int64, skipsOffsets bool) (at int64, found bool, err error) {
	f, err := p.file()
	if err != nil {
		return 0, false, err
	}
	pos, err := p.floor(from)
	if err == nil && pos > 0 { // the indexed batch needs its predecessor too
		pos, _, err = p.floorByPos(pos - 1)
	}
	if err != nil {
		return 0, false, err
	}
	w := seek(f, pos, p.size)
	defer w.done()
	next := p.seg.base
	for at = pos; at < end && w.next(); at = w.at {
		if w.h.BaseOffset < next && (w.at >= begin || skipsOffsets) {
			return at, true, nil
		}
		next = w.h.NextOffset()
	}
	if isReadError(w.err) {
		return 0, false, w.err
	}
	// The read that reaches a bad header reports it.
	return at, w.err == nil && at < end && next > p.next, nil
}
