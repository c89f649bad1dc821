package mirror

import (
	"cmp"
	"slices"

	"tidemark/internal/core/types"
)

// Before KIP-890 a producer uses one epoch for many transactions, so only observations of
// the source can order their parts. Kafka writes all data of a committed transaction before
// its first marker, and all its markers before any data of the producer's next one.

// Watermarks is what was observed of one source partition's high watermark; see Sightings.
type Watermarks interface {
	KnownBy(o types.Offset) types.Millis
	AbsentAt(o types.Offset) types.Millis
}

// Refine narrows the times in f with further observations on the same clock.
func (f *TxnFacts) Refine(w Watermarks) {
	known := func(t *types.Millis, o types.Offset) {
		if *t = cmp.Or(*t, Never); o >= 0 {
			*t = min(*t, w.KnownBy(o))
		}
	}
	absent := func(t *types.Millis, o types.Offset) { *t = max(*t, w.AbsentAt(o)) }
	absent(&f.CompleteAt, f.End)
	known(&f.FromKnown, f.From-1)
	for i := range f.LastMarkers {
		known(&f.LastMarkers[i].KnownBy, f.LastMarkers[i].At)
	}
	for i := range f.Ends {
		e := &f.Ends[i]
		known(&e.KnownBy, e.At)
		known(&e.FirstKnown, e.First)
		absent(&e.Absent, e.At)
		absent(&e.LastAbsent, max(e.First, e.Last))
	}
	for i := range f.Open {
		o := &f.Open[i]
		known(&o.FirstKnown, o.First)
		absent(&o.LastAbsent, max(o.First, o.Last))
	}
}

// Ongoing lists producers whose coordinator reported an undecided transaction at some moment
// between two times. At that moment each of their transactions had all its markers or none.
type Ongoing struct {
	Sent, Received types.Millis
	Producers      []types.ProducerID
}

// ongoingByProducer indexes observations, which are in time order.
func ongoingByProducer(list []Ongoing) map[types.ProducerID][]Ongoing {
	out := map[types.ProducerID][]Ongoing{}
	for _, o := range list {
		for _, id := range o.Producers {
			out[id] = append(out[id], o)
		}
	}
	return out
}

// ongoingBetween reports whether p's producer was seen with an undecided transaction after a
// marker was known and before p had its own. The marker then ended an earlier transaction.
func (c *cutter) ongoingBetween(known types.Millis, p part) bool {
	list := c.ongoing[p.producer]
	n, same := slices.BinarySearchFunc(list, known, func(o Ongoing, t types.Millis) int { return cmp.Compare(o.Sent, t) })
	if same {
		n++
	}
	return n < len(list) && c.before(known, list[n].Sent) && c.before(list[n].Received, p.unmarked)
}

// commitsByProducer lists each producer's commit markers, partition by partition.
func commitsByProducer(parts []TxnFacts) map[types.ProducerID][][]endAt {
	out := map[types.ProducerID][][]endAt{}
	for i := range parts {
		next, commits := map[types.ProducerID]types.Millis{}, map[types.ProducerID][]endAt{}
		for _, o := range parts[i].Open {
			next[o.Producer] = o.FirstKnown
		}
		for j := range slices.Backward(parts[i].Ends) {
			e := &parts[i].Ends[j]
			nextKnown := cmp.Or(next[e.Producer], Never)
			if e.Commit {
				commits[e.Producer] = append(commits[e.Producer], endAt{part: i, end: e, nextKnown: nextKnown})
			}
			next[e.Producer] = min(nextKnown, cmp.Or(e.FirstKnown, Never))
		}
		for id, list := range commits {
			slices.Reverse(list)
			out[id] = append(out[id], list)
		}
	}
	return out
}
