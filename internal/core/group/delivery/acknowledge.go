package delivery

import (
	"iter"
	"slices"

	"tidemark/internal/core/errcode"
	"tidemark/internal/core/types"
)

// The types of acknowledgement, as numbered on the wire.
const (
	Gap     int8 = 0 // the offset holds no record
	Accept  int8 = 1
	Release int8 = 2
	Reject  int8 = 3
	Renew   int8 = 4 // KIP-1222
)

// Acknowledgement covers the offsets from First to Last, with one type for all or one for each.
type Acknowledgement struct {
	First, Last types.Offset
	Types       []int8
}

// WellFormed reports whether acknowledgements are in order, do not overlap and have known types.
func WellFormed(acks []Acknowledgement, mayRenew bool) bool {
	unknown := func(t int8) bool { return t < Gap || t > Renew || t == Renew && !mayRenew }
	previous := types.Offset(-1)
	for _, a := range acks {
		ordered := previous < a.First && a.First <= a.Last
		covered := len(a.Types) == 1 || len(a.Types) > 1 && types.Offset(len(a.Types)-1) == a.Last-a.First
		if !ordered || !covered || slices.ContainsFunc(a.Types, unknown) {
			return false
		}
		previous = a.Last
	}
	return true
}

// run is a sequence of offsets that are acknowledged with one type.
type run struct {
	first, last types.Offset
	kind        int8
}

func runs(acks []Acknowledgement) iter.Seq[run] {
	return func(yield func(run) bool) {
		for _, a := range acks {
			r := run{first: a.First, kind: a.Types[0]}
			for i, kind := range a.Types {
				if kind == r.kind {
					continue
				}
				r.last = a.First + types.Offset(i) - 1
				if !yield(r) {
					return
				}
				r = run{first: r.last + 1, kind: kind}
			}
			r.last = a.Last
			if !yield(r) {
				return
			}
		}
	}
}

// Acknowledge applies well-formed acknowledgements, all or none. It returns INVALID_RECORD_STATE
// if the member does not hold one of the records. As in Kafka, offsets below the start offset are ignored.
func (p *Partition) Acknowledge(now types.Millis, s Settings, member string, acks []Acknowledgement) errcode.Code {
	for r := range runs(acks) {
		if !p.mayAcknowledge(member, r) {
			return errcode.InvalidRecordState
		}
	}
	for r := range runs(acks) {
		spans := p.within(r.first, r.last)
		for i := range spans {
			switch st := &spans[i].status; {
			case st.state != acquired:
			case r.kind == Renew:
				st.until = now + s.LockDuration
			case r.kind == Release:
				*st = st.released(s)
				p.version++
			default:
				*st = status{state: finished}
				p.version++
			}
		}
	}
	p.normalize()
	return errcode.None
}

func (p *Partition) mayAcknowledge(member string, r run) bool {
	if r.last >= p.end() || r.kind == Renew && r.first < p.start {
		return false
	}
	for _, s := range p.spans[p.find(r.first):] {
		if s.first > r.last {
			break
		}
		held := s.state == acquired && s.member == member
		skipped := s.state == finished && r.kind == Gap
		if !held && !skipped {
			return false
		}
	}
	return true
}
