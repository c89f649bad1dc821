// Package delivery decides which records of one partition the members of a share group
// (KIP-932) receive, and what their acknowledgements change.
//
// Every record below the start offset is finished. A record above it is available, acquired by a
// member until a deadline, or finished, and has a delivery count. The package has no timers: the
// caller passes the time to Expire before it uses a Partition.
package delivery

import (
	"cmp"
	"slices"

	"tidemark/internal/core/types"
)

// Settings are the group configs that affect delivery.
type Settings struct {
	LockDuration types.Millis
	// DeliveryLimit is how often a record is delivered before it is archived.
	DeliveryLimit int16
	// MaxLocks limits the distance from the start offset to the next batch that is acquired.
	MaxLocks int32
}

type state uint8

const (
	available state = iota
	acquired
	finished // accepted, rejected, archived, or not a record that consumers receive
)

// status is what the records of a span have in common.
type status struct {
	state  state
	count  int16 // deliveries, including the current one
	member string
	until  types.Millis
}

// span is a run of offsets, both ends included.
type span struct {
	first, last types.Offset
	status
}

// Partition is the delivery state of one partition for one share group.
type Partition struct {
	start   types.Offset
	spans   []span // without holes, from start on
	version uint64
}

// Start returns the start offset.
func (p *Partition) Start() types.Offset { return p.start }

// Version increases whenever Start or Encode changes.
func (p *Partition) Version() uint64 { return p.version }

// end is the offset after the last one that has a state.
func (p *Partition) end() types.Offset {
	if len(p.spans) == 0 {
		return p.start
	}
	return p.spans[len(p.spans)-1].last + 1
}

// Next returns the offset from which records can be acquired, or false if too many are in flight.
func (p *Partition) Next(s Settings) (types.Offset, bool) {
	for i := range p.spans {
		if p.spans[i].state == available {
			return p.spans[i].first, true
		}
	}
	return p.end(), p.hasRoom(s)
}

func (p *Partition) hasRoom(s Settings) bool { return p.end()-p.start < types.Offset(s.MaxLocks) }

// Deadline returns when the first lock expires, or false if no record is acquired.
func (p *Partition) Deadline() (first types.Millis, locked bool) {
	for i := range p.spans {
		if s := &p.spans[i]; s.state == acquired && (!locked || s.until < first) {
			first, locked = s.until, true
		}
	}
	return first, locked
}

// Holds reports whether the member has acquired records.
func (p *Partition) Holds(member string) bool {
	return slices.ContainsFunc(p.spans, func(s span) bool { return s.state == acquired && s.member == member })
}

// Expire releases the records whose locks have run out.
func (p *Partition) Expire(now types.Millis, s Settings) {
	p.releaseWhere(s, func(st *status) bool { return st.until <= now })
}

// Release releases all records that the member has acquired.
func (p *Partition) Release(member string, s Settings) {
	p.releaseWhere(s, func(st *status) bool { return st.member == member })
}

func (p *Partition) releaseWhere(s Settings, matches func(*status) bool) {
	before := p.version
	for i := range p.spans {
		if st := &p.spans[i].status; st.state == acquired && matches(st) {
			*st = st.released(s)
			p.version++
		}
	}
	if p.version != before {
		p.normalize()
	}
}

// released is the status after a delivery that failed.
func (st status) released(s Settings) status {
	if st.count >= s.DeliveryLimit {
		return status{state: finished}
	}
	return status{state: available, count: st.count}
}

// AdvanceTo finishes the records below the log start offset.
func (p *Partition) AdvanceTo(logStart types.Offset) {
	if logStart <= p.start {
		return
	}
	below := p.split(logStart)
	p.spans, p.start = slices.Delete(p.spans, 0, below), logStart
	p.version++
	p.normalize()
}

// TruncateTo forgets the records from logEnd on, because the log has lost them and will
// reuse their offsets.
func (p *Partition) TruncateTo(logEnd types.Offset) {
	if logEnd >= p.end() {
		return
	}
	kept := p.split(logEnd)
	p.spans, p.start = p.spans[:kept], min(p.start, logEnd)
	p.version++
}

// find returns the index of the first span that ends at or after the offset.
func (p *Partition) find(offset types.Offset) int {
	i, _ := slices.BinarySearchFunc(p.spans, offset, func(s span, o types.Offset) int { return cmp.Compare(s.last, o) })
	return i
}

// split ensures that no span crosses into the offset, and returns the number of spans below it.
func (p *Partition) split(offset types.Offset) int {
	i := p.find(offset)
	if i == len(p.spans) || p.spans[i].first >= offset {
		return i
	}
	p.spans = slices.Insert(p.spans, i, p.spans[i])
	p.spans[i].last, p.spans[i+1].first = offset-1, offset
	return i + 1
}

// within returns the spans from first to last, split at both ends. They may be changed in place.
func (p *Partition) within(first, last types.Offset) []span {
	from := p.split(first)
	to := p.split(last + 1)
	return p.spans[from:max(from, to)]
}

// extend adds available records up to last.
func (p *Partition) extend(last types.Offset) {
	if end := p.end(); last >= end {
		p.spans = append(p.spans, span{first: end, last: last})
	}
}

// normalize merges equal neighbours and moves the start offset past finished records.
func (p *Partition) normalize() {
	merged := p.spans[:0]
	for _, s := range p.spans {
		switch n := len(merged); {
		case n == 0 && s.state == finished:
			p.start = s.last + 1
		case n > 0 && merged[n-1].status == s.status:
			merged[n-1].last = s.last
		default:
			merged = append(merged, s)
		}
	}
	clear(p.spans[len(merged):])
	p.spans = merged
}
