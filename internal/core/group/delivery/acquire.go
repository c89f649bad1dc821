package delivery

import "tidemark/internal/core/types"

// maxInFlight bounds the state of a partition. A batch is normally acquired whole, even beyond
// Settings.MaxLocks, but not beyond this many offsets.
const maxInFlight = 1 << 16

// Batch is a record batch of the log.
type Batch struct {
	First, Last types.Offset
	// Skip marks a batch that consumers do not receive: a marker, an empty batch, or aborted
	// records under read_committed.
	Skip bool
}

// Request is a member's request for records.
type Request struct {
	Member     string
	MaxRecords int
	// Strict forbids exceeding MaxRecords in order to complete a batch (KIP-1206).
	Strict bool
	// RangeSize, if positive, ends a range at the next batch once it has this many records. Strict overrides it.
	RangeSize int
}

// Range is a run of acquired records, both ends included.
type Range struct {
	First, Last   types.Offset
	DeliveryCount int16
}

// acquisition is one call of Acquire.
type acquisition struct {
	*Partition
	Request
	settings Settings
	now      types.Millis
	ranges   []Range
	taken    int
}

// Acquire locks available records for a member. The batches are the result of reading the log at
// from, so offsets between them hold no records.
func (p *Partition) Acquire(now types.Millis, s Settings, r Request, from types.Offset, batches []Batch) []Range {
	if from > p.end() {
		return nil
	}
	a := acquisition{Partition: p, Request: r, settings: s, now: now}
	for _, b := range batches {
		p.skip(from, b.First-1)
		from = b.Last + 1
		if b.Skip {
			p.skip(b.First, b.Last)
			continue
		}
		if a.taken >= r.MaxRecords {
			break
		}
		more := a.takeAvailable(b) && a.takeNew(b)
		if !more {
			break
		}
	}
	p.normalize()
	return a.ranges
}

// skip finishes the available offsets from first to last.
func (p *Partition) skip(first, last types.Offset) {
	if first > last {
		return
	}
	p.extend(last)
	spans := p.within(first, last)
	for i := range spans {
		if spans[i].state == available {
			spans[i].status = status{state: finished}
			p.version++
		}
	}
	if len(p.spans) > 0 && p.spans[0].state == finished {
		p.normalize()
	}
}

// takeAvailable acquires the batch's records that already have a state. It reports whether the
// acquisition may continue.
func (a *acquisition) takeAvailable(b Batch) bool {
	for at := max(b.First, a.start); at <= b.Last && at < a.end(); {
		s := a.spans[a.find(at)]
		last := min(s.last, b.Last)
		if s.state == available {
			if limit, suspect := a.suspectLimit(s.count, b); suspect {
				if a.taken == 0 {
					a.lock(at, min(last, at+limit-1), s.count)
				}
				return false
			}
			if complete := a.lock(at, last, s.count); !complete {
				return false
			}
		}
		at = last + 1
	}
	return true
}

// suspectLimit returns how many records are delivered together once half of their deliveries have
// failed. The number halves each time and the last delivery is of one record, so that a record
// that crashes consumers does not take its batch with it.
func (a *acquisition) suspectLimit(count int16, b Batch) (types.Offset, bool) {
	threshold := max(2, (a.settings.DeliveryLimit+1)/2)
	switch {
	case count < threshold:
		return 0, false
	case count >= a.settings.DeliveryLimit-1:
		return 1, true
	}
	return max(1, (b.Last-b.First+1)>>(count-threshold+1)), true
}

// takeNew acquires the batch's records that were never delivered. It reports whether the
// acquisition may continue.
func (a *acquisition) takeNew(b Batch) bool {
	first := a.end()
	if first > b.Last {
		return true
	}
	if !a.hasRoom(a.settings) {
		return false
	}
	last := min(b.Last, a.start+maxInFlight-1)
	return a.lock(first, last, 0) && last == b.Last
}

// lock acquires available records that have been delivered count times. It reports whether the
// request had room for all of them.
func (a *acquisition) lock(first, last types.Offset, count int16) (complete bool) {
	wanted := last
	if a.Strict {
		last = min(last, first+types.Offset(a.MaxRecords-a.taken)-1)
	}
	if last < first {
		return false
	}
	a.extend(last)
	a.within(first, last)[0].status = status{state: acquired, count: count + 1, member: a.Member, until: a.now + a.settings.LockDuration}
	a.taken += int(last - first + 1)
	if n := len(a.ranges); n > 0 && a.continues(a.ranges[n-1], first, count+1) {
		a.ranges[n-1].Last = last
	} else {
		a.ranges = append(a.ranges, Range{First: first, Last: last, DeliveryCount: count + 1})
	}
	return last == wanted
}

// continues reports whether the records from first on belong to the range.
func (a *acquisition) continues(r Range, first types.Offset, count int16) bool {
	isFull := !a.Strict && a.RangeSize > 0 && int(first-r.First) >= a.RangeSize
	return r.Last+1 == first && r.DeliveryCount == count && !isFull
}
