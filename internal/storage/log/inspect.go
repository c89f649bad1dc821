package log

import (
	"errors"
	"fmt"
	"slices"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/vfs"
)

// Inspection is what was found in one segment of an open log.
type Inspection struct {
	// Next is the offset that follows the segment. It is the given offset if the log has nothing from there on.
	Next types.Offset

	segment pin
	found   []extent
	// rebuilt has the right indexes. It is nil unless the batches are intact and an index is not.
	rebuilt *segment
}

// AddsTo reports whether the inspection has found a wrong index, or damaged batches outside the known ranges.
func (i Inspection) AddsTo(known []OffsetRange) bool {
	isNew := func(e extent) bool {
		return e.From < e.To && !slices.ContainsFunc(known, func(r OffsetRange) bool { return r.contains(e.OffsetRange) })
	}
	return i.rebuilt != nil || slices.ContainsFunc(i.found, isNew)
}

// IsClean reports whether RecordDamage has nothing to do.
func (i Inspection) IsClean() bool { return len(i.found) == 0 && i.rebuilt == nil }

// Inspect (R) is Inspector.Inspect with ordinary reads.
func (l *Log) Inspect(o types.Offset) (Inspection, error) { return Inspector{Log: l}.Inspect(o) }

// Inspector reads segments that may be damaged anywhere. Any goroutine may use one.
type Inspector struct {
	Log *Log
	// Wrap, if not nil, controls how Inspect reads the batches. Inspect closes what it returns.
	Wrap func(vfs.File) vfs.File
}

// Inspect verifies the batches and indexes of the segment that a read at an offset begins in.
func (in Inspector) Inspect(o types.Offset) (Inspection, error) {
	l := in.Log
	for {
		o = max(o, l.View().LogStart)
		p, _, err := l.pinFor(o)
		if err != nil || p.seg == nil {
			return Inspection{Next: o}, err
		}
		if l.swapping.Load() { // the inspection opens the files by name
			p.seg.release()
			return Inspection{Next: o}, ErrCheckOvertaken
		}
		i, reached, err := in.inspect(&p)
		err = l.settled(&p, err)
		p.seg.release()
		if errors.Is(err, errRetired) {
			return Inspection{Next: o}, ErrCheckOvertaken
		}
		if err != nil || !i.IsClean() || reached > o {
			return i, err
		}
		o = p.next // the offset is in a gap at the segment's end
	}
}

// inspect also returns the offset that follows the last intact batch.
func (in Inspector) inspect(p *pin) (i Inspection, reached types.Offset, err error) {
	l := in.Log
	i = Inspection{Next: p.next, segment: *p}
	f, err := l.fs.Open(p.seg.path(logSuffix)) // the segment's own handle would stay open
	if err != nil {
		return i, 0, err
	}
	if in.Wrap != nil {
		f = in.Wrap(f)
	}
	defer f.Close()
	indexes, err := newIndexCheck(l, p)
	if err != nil {
		return i, 0, err
	}
	scan := p.intactBatchesIn(f, l.View())
	err = scan.run(func(h *batch.Header, raw []byte) error {
		indexes.note(h, raw)
		return nil
	})
	if err != nil {
		return i, 0, err
	}
	i.found = scan.damaged
	if len(i.found) == 0 && !indexes.holds() {
		i.rebuilt = indexes.rebuilt
	}
	return i, scan.at.next, nil
}

// RecordDamage (W) adds an inspection's damaged batches to Damage. They stay in the segment until a Refill or
// the next Open. It replaces damaged indexes at once. After ErrCheckOvertaken, inspect again.
func (l *Log) RecordDamage(i Inspection) error {
	if err := l.usable(); err != nil || i.IsClean() {
		return err
	}
	if i.segment.cuts != l.cuts || i.segment.seg.retired.Load() {
		return ErrCheckOvertaken
	}
	if i.rebuilt != nil {
		return i.replaceIndexes(l)
	}
	f, err := i.segment.file()
	if err != nil {
		return err
	}
	for _, e := range i.found {
		if l.isKnownDamage(e.OffsetRange) {
			continue
		}
		if err := l.saveExtent(f, e, damagedSuffix); err != nil {
			return l.refuse("save damaged batches", err)
		}
	}
	if err := l.reloadDamage(); err != nil {
		return l.fail("save damaged batches", err)
	}
	return nil
}

// EachIntact passes to f the intact batches of one segment that end above from and not above to, and
// returns the offset at which to continue. It leaves out only what Damage lists: other damage is ErrDamaged.
func (in Inspector) EachIntact(from, to types.Offset, f func(*batch.Header, []byte) error) (types.Offset, error) {
	l := in.Log
	p, _, err := l.pinFor(from)
	if err != nil || p.seg == nil {
		return from, err
	}
	defer p.seg.release()
	scan, err := p.intactBatches(l.View())
	if err != nil {
		return from, err
	}
	err = scan.run(func(h *batch.Header, raw []byte) error {
		if h.NextOffset() <= from || h.NextOffset() > to {
			return nil
		}
		return f(h, raw)
	})
	for _, e := range scan.damaged {
		if e.To > max(e.From, from) && !l.isKnownDamage(e.OffsetRange) {
			l.Suspect(e.From)
			return from, fmt.Errorf("offsets %s are %w", e.OffsetRange, ErrDamaged)
		}
	}
	return min(p.next, to), l.settled(&p, err)
}
