package log

import (
	"math"

	"tidemark/internal/core/types"
)

// SizeFrom (R) returns the size of the batches from the one that holds an offset to the log end.
func (l *Log) SizeFrom(o types.Offset) (int64, error) {
	var size int64
	counted := o
	err := l.eachPinned(func(p *pin, from types.Offset) (done bool, err error) {
		var skipped int64
		switch from = max(from, counted); {
		case from >= p.next:
			return false, nil
		case from > p.seg.base:
			skipped, err = p.endBelow(from, 0)
		}
		if err == nil {
			size, counted = size+p.size-skipped, p.next
		}
		return false, err
	})
	return size, err
}

// OffsetAtSize (R) returns the offset of a batch from which the log has at least so many bytes, and at most
// about an index interval more. It is the log start if the log is smaller.
func (l *Log) OffsetAtSize(bytes int64) (types.Offset, error) {
	l.mu.Lock()
	if l.closed {
		l.mu.Unlock()
		return 0, ErrClosed
	}
	start, i := l.marks.start, len(l.segs)-1
	for ; i > 0 && l.segs[i].size < bytes; i-- {
		bytes -= l.segs[i].size
	}
	p := l.segs[i].look()
	p.seg.acquire()
	l.mu.Unlock()
	defer p.seg.release()
	pos, _, err := p.floorByPos(p.size - bytes)
	base := p.seg.base
	if err == nil && pos > 0 {
		base, err = p.baseAt(pos)
	}
	if p.seg.retired.Load() {
		return max(start, p.seg.base), nil // its files may have been replaced
	}
	return max(start, base), err
}

// baseAt returns the base offset of the batch at a position, or the segment's if there is none.
func (p *pin) baseAt(pos int64) (types.Offset, error) {
	f, err := p.file()
	if err != nil {
		return p.seg.base, err
	}
	w := seek(f, pos, p.size)
	defer w.done()
	if !w.next() {
		return p.seg.base, w.err
	}
	return w.h.BaseOffset, nil
}

// OffsetAtAge (R) returns the first offset whose record is at most so much older than the newest one.
func (l *Log) OffsetAtAge(age types.Millis) (types.Offset, error) {
	newest, start := l.newestKnown()
	first, _, err := l.OffsetForTimestamp(newest-age, math.MaxInt64)
	return max(start, first.Offset), err
}

// WasCompacted (R) reports whether compaction, here or upstream, may have removed records from the log.
func (l *Log) WasCompacted() bool { return l.compactedBy.Load() != nil || l.Cleaned() > 0 }
