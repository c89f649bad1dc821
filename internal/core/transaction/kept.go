package transaction

import (
	"cmp"
	"slices"

	"tidemark/internal/core/errcode"
	"tidemark/internal/core/types"
)

// A kept transaction is one of a mirror's source that the promotion left open (R37). Its
// transactional id holds the source's producer id until the transaction has ended and a producer
// arrives. That id can end the transaction, but adds nothing to it.

// Keep makes the coordinator responsible for a kept transaction in some partitions. The response is
// a CodeResponse. PRODUCER_FENCED means that the coordinator will write no marker there.
type Keep struct {
	Request    RequestID
	ID         string
	ProducerID types.ProducerID
	Epoch      int16
	// Claim.Open has the partitions.
	Claim
}

func (Keep) event() {}

// IsKept reports whether the transactional id still has the producer id of a kept transaction.
func (m *Metadata) IsKept() bool {
	return m.Origin.Generation != "" && m.Origin.ProducerID == m.ProducerID
}

// HasKept reports whether a producer id is that of the transactional id's kept transaction.
func (t *Table) HasKept(id string, producer types.ProducerID) bool {
	x := t.ids[id]
	return x != nil && x.meta.IsKept() && x.meta.ProducerID == producer
}

func (t *Table) keep(now types.Millis, ev Keep, out *Effects) {
	x, ok := t.entryOf(ev.ID, ev, out)
	if !ok {
		return
	}
	claimant := Adopt{ID: ev.ID, ProducerID: ev.ProducerID, Epoch: ev.Epoch, Claim: ev.Claim}
	t.hold(now, x, claimant.ofKept(x), out, func(code errcode.Code, out *Effects) { out.answer(ev, code) })
}

// ofKept gives the producer of a kept transaction the generation under which that is held. Its claim names
// the mirror that was promoted last, which can be another mirror of the same source. A generation that has
// ended does not count, because a failback may have undone its outcome.
func (ev Adopt) ofKept(x *entry) Adopt {
	if x == nil || !x.meta.IsKept() {
		return ev
	}
	if o := x.meta.Origin; o.ProducerID == ev.ProducerID && o.Epoch == ev.Epoch && slices.Contains(ev.Siblings, o.Generation) {
		ev.Generation = o.Generation
	}
	return ev
}

// hold makes the claimant's open partitions the ongoing transaction of its id, or commits them if the source had
// decided so. done gets no error once that is durable.
func (t *Table) hold(now types.Millis, x *entry, ev Adopt, out *Effects, done func(errcode.Code, *Effects)) {
	known := ev.repeats(x)
	holds := known && x.meta.IsKept() && x.meta.State == Ongoing
	switch {
	case x != nil && x.meta.State.isPrepared():
		done(errcode.ConcurrentTransactions, out)
	case holds && ev.Decided && !t.hasLost(x):
		next := x.meta
		next.Partitions = next.with(ev.Open)
		t.decide(x, next.ended(t.wall(now), true, false, types.NoProducer), out, done)
	case holds && x.meta.has(ev.Open):
		done(errcode.None, out)
	case holds:
		next := x.meta
		next.Partitions = next.with(ev.Open)
		t.change(x, next, out, func(_ types.Millis, code errcode.Code, out *Effects) { done(code, out) })
	case known, t.outranks(x, ev):
		done(errcode.ProducerFenced, out)
	case x != nil && x.meta.State == Ongoing:
		t.decide(x, x.meta.fenced(t.wall(now)), out, func(code errcode.Code, out *Effects) {
			done(cmp.Or(code, errcode.ConcurrentTransactions), out)
		})
	default:
		t.beginKept(now, x, ev, out, done)
	}
}

// beginKept restarts the timeout, because the producer could do nothing during the outage.
func (t *Table) beginKept(now types.Millis, x *entry, ev Adopt, out *Effects, done func(errcode.Code, *Effects)) {
	next := fresh(ev.ProducerID).begun(t.wall(now), cmp.Or(ev.Timeout, t.cfg.MaxTimeout))
	next.Epoch, next.State, next.StartedAt, next.Partitions = ev.Epoch, Ongoing, t.wall(now), SortedPartitions(ev.Open)
	next.Origin = Origin{ev.Generation, ev.ProducerID, ev.Epoch, Open}
	if x == nil {
		x = &entry{id: ev.ID, meta: fresh(ev.FreshProducerID)}
		t.ids[ev.ID] = x
	}
	if ev.Decided { // in one record, so that no newer instance can abort it in between
		t.decide(x, next.ended(t.wall(now), true, false, types.NoProducer), out, done)
		return
	}
	t.change(x, next, out, func(now types.Millis, code errcode.Code, out *Effects) {
		if code == errcode.None {
			x.startedAt = now
		}
		done(code, out)
	})
}

// endKept moves a kept transaction towards the end that its producer's request implies, and reports
// whether the request is answered. The producer retries until the markers are written, and is then adopted.
func (t *Table) endKept(now types.Millis, x *entry, ev Adopt, out *Effects) bool {
	retry := func(code errcode.Code, out *Effects) {
		if code == errcode.ProducerFenced && ev.repeats(x) {
			code = errcode.None // it has ended, and the leaders are about to close the remaining partitions
		}
		out.answer(ev, cmp.Or(code, errcode.ConcurrentTransactions))
	}
	holds := ev.repeats(x) && x.meta.IsKept() && x.meta.State == Ongoing
	switch {
	case ev.Outcome == Open && (!holds || !x.meta.has(ev.Open) || ev.Decided):
		t.hold(now, x, ev, out, retry)
	case !holds:
		return false
	case ev.Intent == ToCommit && ev.Outcome == Pending:
		retry(errcode.None, out)
	case ev.Intent == ToCommit && ev.Outcome == Open && !t.hasLost(x) && !t.Rules.AbortsKept:
		t.decide(x, x.meta.ended(t.wall(now), true, ev.Bumps, types.NoProducer), out, retry)
	default:
		t.decide(x, x.meta.fenced(t.wall(now)), out, retry)
	}
	return true
}

// replaceKept is the state in which a new instance finds an id whose kept transaction has ended.
// Its epoch will be above zero, which tells Flink that it has to look for further open transactions.
func (m Metadata) replaceKept(id types.ProducerID) Metadata {
	next := fresh(id)
	next.Epoch, next.Origin, next.FailedCommit = 0, m.Origin, m.FailedCommit
	return next
}
