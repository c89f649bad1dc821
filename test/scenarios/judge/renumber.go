package judge

import (
	"fmt"
	"slices"
	"time"
)

// Renumbering is what the product says about a renumbered partition. Renumber checks that it leaves out
// nothing that must stay, and CheckLog then checks that Kafka has each record where it says.
type Renumbering struct {
	// The committed records from the old offset From on follow each other from Begin.
	From, Begin int64
	// Positions translates each old position from 0 to CertainEnd.
	Positions []int64
}

// CertainEnd returns the lowest log end that the partition may have.
func (p *Partition) CertainEnd() int64 { return p.End - p.optionalMarkers }

func (r Renumbering) position(old int64) int64 {
	if old < 0 {
		return old
	}
	return r.Positions[min(old, int64(len(r.Positions)-1))]
}

// Renumber gives a partition its new offsets. appendedTo is Kafka's topic if the records follow its tail, or nil.
// tombstonesForfeited is as in AppendTo.
func (t *Topic) Renumber(partition int32, r Renumbering, appendedTo *Topic, tombstonesForfeited bool, now time.Time) error {
	t.age(now)
	p, required, shared := t.Partitions[partition], map[int64]bool{}, min(r.From, r.Begin)
	for _, record := range p.required(p.End) {
		required[record.Offset] = true
	}
	entries := slices.DeleteFunc(slices.Clone(p.entries), func(e entry) bool { return e.Offset >= shared })
	rest, next := p.entries[len(entries):], r.Begin
	for _, e := range rest {
		if e.outcome != Committed {
			continue
		}
		before, after := max(r.position(e.Offset), r.Begin), max(r.position(e.Offset+1), r.Begin)
		switch {
		case e.omitted:
		case before != next || after < next || after > next+1:
			return fmt.Errorf("%v is between the positions %d and %d, but follows offset %d", e.Record, before, after, next-1)
		case after == next && required[e.Offset]:
			return fmt.Errorf("%v was left out", e.Record)
		}
		e.omitted, e.forfeited = e.omitted || after == next, e.forfeited || tombstonesForfeited && e.tombstoneExpired
		if e.Offset < r.From && e.expired && t.mayKeepOlderValues(tombstonesForfeited) {
			e.forfeited = true
		}
		e.Offset, e.txn, e.marker = next, 0, 0
		entries = append(entries, e)
		if !e.omitted {
			next++
		}
	}
	if !slices.IsSorted(r.Positions) || r.position(p.End) > next {
		return fmt.Errorf("the positions %v do not rise to %d", r.Positions, next)
	}
	p.compacted, p.deleted, p.filled = r.position(p.compacted), min(p.deleted, shared), min(p.filled, shared)
	if appendedTo != nil {
		appendedTo.age(now)
		appendedTo.Grow(len(t.Partitions))
		kafka := appendedTo.Partitions[partition]
		entries = slices.Concat(kafka.entries, entries[len(p.entries)-len(rest):])
		p.compacted, p.deleted = max(p.compacted, kafka.compacted), kafka.deleted
	}
	p.entries, p.End, p.optionalMarkers, p.lacking, p.confirmed = entries, next, 0, 0, 0
	for _, commits := range p.commits {
		for i := range commits {
			commits[i].offset = r.position(commits[i].offset)
		}
	}
	return nil
}

// isBelow reports whether an entry comes before a position.
func (e entry) isBelow(position int64) bool {
	return e.Offset < position || e.omitted && e.Offset == position
}
