package transaction

import (
	"slices"

	"tidemark/internal/core/errcode"
	"tidemark/internal/core/types"
)

// EndWithin has everything end that touches some partitions, which are closed to data
// for a switchover to another cluster (docs/internals/adr/0028): what is open is aborted, above its
// producer's epoch; what is decided is on its way already. It is answered with a
// WithinResponse at once, and asked again until nothing is left.
type EndWithin struct {
	Request RequestID
	// Partitions are in the order of Metadata.Partitions.
	Partitions []types.TopicPartition
	// TwoPhase reports whether an id's producer cannot repeat a transaction, which is then not aborted (R37).
	// If it is nil, all are aborted.
	TwoPhase func(id string, reused bool) bool
}

// WithinResponse answers EndWithin, in the order of ids.
type WithinResponse struct {
	// Aborted are the transactions whose abort this event has begun; Left are those
	// that aren't complete yet, these among them.
	Aborted, Left []Listing
	// Spared are the open transactions of two-phase producers. They are not in Left.
	Spared []Listing
}

func (EndWithin) event() {}

func (WithinResponse) response() {}

// endWithin aborts what is open and touches the partitions.
func (t *Table) endWithin(now types.Millis, ev EndWithin, out *Effects) {
	var r WithinResponse
	for _, x := range t.inOrder() {
		m := &x.meta
		if m.State != Ongoing && !m.State.isPrepared() || !m.touches(ev.Partitions) {
			continue
		}
		l := x.listing()
		if m.State == Ongoing && !x.changing && ev.spares(x) && !t.Rules.AbortsTwoPhase {
			r.Spared = append(r.Spared, l)
			continue
		}
		r.Left = append(r.Left, l)
		if x.changing || m.State != Ongoing {
			continue // what it becomes shows when the question comes again
		}
		r.Aborted = append(r.Aborted, l)
		out.Notes = append(out.Notes, Note{ID: x.id, What: "aborting a transaction: some of its partitions are fenced for a switchover", Metadata: *m})
		t.decide(x, m.fenced(t.wall(now)), out, func(errcode.Code, *Effects) {})
	}
	out.reply(ev.Request, r)
}

func (ev EndWithin) spares(x *entry) bool {
	return ev.TwoPhase != nil && (x.meta.IsKept() || ev.TwoPhase(x.id, x.reused) && !x.meta.HasOffsets())
}

// touches reports whether any of the partitions belongs to the transaction.
func (m *Metadata) touches(tps []types.TopicPartition) bool {
	for _, tp := range m.Partitions {
		if _, ok := slices.BinarySearchFunc(tps, tp, compare); ok {
			return true
		}
	}
	return false
}

// SortedPartitions gives partitions in the order of Metadata.Partitions, each once.
func SortedPartitions(tps []types.TopicPartition) []types.TopicPartition {
	return (&Metadata{}).with(tps)
}
