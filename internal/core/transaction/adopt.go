package transaction

import (
	"cmp"

	"tidemark/internal/core/errcode"
	"tidemark/internal/core/types"
)

// Outcome is what became, in this cluster, of the transaction that a producer had at a mirror's source.
type Outcome int8

// All but Pending are stored by these numbers.
const (
	// InDoubt: it may be committed, in whole or in part.
	InDoubt Outcome = 0
	// Aborted: none of it is committed, so repeating it duplicates nothing.
	Aborted   Outcome = 1
	Committed Outcome = 2
	// Pending: the evidence is not complete yet.
	Pending Outcome = 3
	// Open: the promotion kept it, and it can be committed.
	Open Outcome = 4
)

// Origin is the source's producer that a transactional id was adopted from. The zero value is none.
type Origin struct {
	// Generation is the mirror generation whose promotion it followed.
	Generation string
	// ProducerID is NoProducer once another instance has started in this cluster.
	ProducerID types.ProducerID
	Epoch      int16
	// Outcome is what the producer was last told.
	Outcome Outcome
}

// FailedCommit identifies a transaction whose commit this cluster has rejected, although the source may have committed it.
// The zero value is none.
type FailedCommit struct {
	IsSet      bool
	ProducerID types.ProducerID
	// MarkerEpoch is the epoch that its commit markers would have. Before transaction version 2, others share it.
	MarkerEpoch int16
}

// Failed returns the transaction of the source that an adopted producer was told to have failed. Without a FailedCommit,
// the origin identifies one of transaction version 2, until another instance starts.
func (m *Metadata) Failed() FailedCommit {
	o := m.Origin
	if m.FailedCommit.IsSet || o.Generation == "" || o.Outcome != Aborted || o.ProducerID == types.NoProducer {
		return m.FailedCommit
	}
	return FailedCommit{IsSet: true, ProducerID: o.ProducerID, MarkerEpoch: o.Epoch + 1}
}

// Claim is what a promoted mirror knows about a producer of its source.
type Claim struct {
	Generation string
	// Siblings are the present generations of all mirrors of the same source.
	Siblings []string
	// Superseded is set if the source had a newer instance of the transactional id.
	Superseded bool
	// SourceStartedBy is a wall time by which the source's newest instance had initialized.
	SourceStartedBy types.Millis
	// Since is the wall time from which activity in this cluster outranks the source's instance.
	Since   types.Millis
	Outcome Outcome
	// Timeout is the producer's transaction timeout, 0 if unknown.
	Timeout types.Millis
	// Open are the partitions of a kept transaction, in order.
	Open []types.TopicPartition
	// Decided is set if the source had committed that transaction, and Open is all that is left to commit.
	Decided bool
}

// Intent is what a producer of another cluster asked for.
type Intent int8

// The intents. ToWrite stands for Produce and for adding partitions or offsets.
const (
	ToWrite Intent = iota
	ToInit
	ToCommit
	ToAbort
)

// Adopt is a request with a producer id of a mirror's source. That id never writes here: it
// could complete a transaction that the promotion aborted. The producer gets a new one by
// InitProducerId or EndTxn, and until then UNKNOWN_PRODUCER_ID, which means that it must
// abort. The response is an EndResponse.
type Adopt struct {
	Request    RequestID
	ID         string
	ProducerID types.ProducerID
	Epoch      int16
	Intent     Intent
	Bumps      bool
	Claim
	FreshProducerID types.ProducerID
}

func (Adopt) event() {}

// Owns reports whether this cluster gave the producer id to the transactional id, and when that was last active.
func (t *Table) Owns(id string, producer types.ProducerID) (own bool, activeAt types.Millis) {
	x := t.ids[id]
	if x == nil || x.meta.IsKept() || producer != x.meta.ProducerID && producer != x.meta.PrevProducerID {
		return false, types.NoTimestamp
	}
	return true, x.meta.ActiveAt()
}

// Replaces reports whether a producer of this cluster, last active at a time, was replaced by a
// newer instance while the source was the primary.
func (c Claim) Replaces(activeAt types.Millis) bool {
	return c.Superseded && c.SourceStartedBy > activeAt
}

// ToldToAbort reports whether a source's producer has been told that its transaction is aborted.
func (t *Table) ToldToAbort(id string, producer types.ProducerID, epoch int16) bool {
	x := t.ids[id]
	return x != nil && x.meta.Origin.Outcome == Aborted && x.meta.Origin.ProducerID == producer && x.meta.Origin.Epoch == epoch
}

// ActiveAt is when a producer last initialized or began a transaction. A coordinator's abort does not count.
func (m *Metadata) ActiveAt() types.Millis {
	if m.State == Empty || m.StartedAt == types.NoTimestamp {
		return m.UpdatedAt
	}
	return m.StartedAt
}

func (t *Table) adopt(now types.Millis, ev Adopt, out *Effects) {
	x, ok := t.entryOf(ev.ID, ev, out)
	if !ok {
		return
	}
	if ev.Intent == ToInit && (ev.Timeout <= 0 || ev.Timeout > t.cfg.MaxTimeout) {
		out.answer(ev, errcode.InvalidTransactionTimeout)
		return
	}
	ev = ev.ofKept(x)
	if t.endKept(now, x, ev, out) {
		return
	}
	kept := ev.repeats(x) && x.meta.IsKept()
	repeated := ev.repeats(x) && !kept
	if repeated && !x.meta.IsUnused() || !ev.repeats(x) && t.outranks(x, ev) {
		out.answer(ev, errcode.ProducerFenced)
		return
	}
	outcome := ev.Outcome
	switch {
	case ev.Intent == ToWrite || ev.Intent == ToInit:
		outcome = Aborted // the producer is past any transaction that was committed
	case repeated:
		outcome = x.meta.Origin.Outcome
	case kept && x.meta.State.isPrepared():
		outcome = Pending
	case kept && x.meta.State == CompleteCommit:
		outcome = Committed
	case t.Rules.AdoptionAborts:
		outcome = Aborted
	}
	switch {
	case outcome == Pending:
		out.answer(ev, errcode.ConcurrentTransactions)
	case outcome == InDoubt && ev.Intent == ToCommit:
		t.rejectInDoubt(now, x, ev, out)
	case outcome == Committed && ev.Intent == ToAbort && !repeated:
		out.answer(ev, errcode.InvalidTxnState)
	case ev.Intent == ToAbort:
		t.takeOver(now, x, ev, repeated, Aborted, out)
	default:
		t.takeOver(now, x, ev, repeated, outcome, out)
	}
}

// rejectInDoubt responds once the rejection is durable, because the application may then repeat the transaction.
func (t *Table) rejectInDoubt(now types.Millis, x *entry, ev Adopt, out *Effects) {
	switch {
	case x != nil && x.meta.FailedCommit == ev.failedCommit():
		out.answer(ev, errcode.InvalidTxnState)
	case x != nil && x.meta.IsKept():
		next := x.meta
		next.FailedCommit = ev.failedCommit()
		t.change(x, next, out, func(_ types.Millis, code errcode.Code, out *Effects) {
			out.answer(ev, cmp.Or(code, errcode.InvalidTxnState))
		})
	default:
		t.takeOver(now, x, ev, false, InDoubt, out)
	}
}

// repeats reports whether the transactional id was adopted from this producer. A commit in doubt decides nothing, so the
// producer's next request is judged again.
func (ev Adopt) repeats(x *entry) bool {
	return x != nil && x.meta.Origin.Outcome != InDoubt &&
		x.meta.Origin == Origin{ev.Generation, ev.ProducerID, ev.Epoch, x.meta.Origin.Outcome}
}

// IsUnused reports whether an adopted producer has done nothing with its new producer id yet.
func (m *Metadata) IsUnused() bool {
	return m.State == Empty && m.Epoch == 0 && m.PrevProducerID == types.NoProducer
}

// outranks reports whether a newer instance than the claimant is known, at the source or here.
func (t *Table) outranks(x *entry, ev Adopt) bool {
	switch {
	case t.Rules.AdoptsAnyInstance:
		return false
	case ev.Superseded:
		return true
	case x == nil:
		return false
	case x.meta.Origin.Generation == ev.Generation:
		// A higher epoch of the adopted producer id is an instance whose start was not mirrored.
		return x.meta.Origin.ProducerID != ev.ProducerID || x.meta.Origin.Epoch > ev.Epoch
	}
	return x.meta.ActiveAt() >= ev.Since
}

// takeOver gives the transactional id to the claimant, and responds once that is durable.
func (t *Table) takeOver(now types.Millis, x *entry, ev Adopt, repeated bool, outcome Outcome, out *Effects) {
	switch {
	case x == nil:
		x = &entry{id: ev.ID, meta: fresh(ev.FreshProducerID)}
		t.ids[ev.ID] = x
	case x.meta.State.isPrepared():
		out.answer(ev, errcode.ConcurrentTransactions)
		return
	case x.meta.State == Ongoing:
		t.decide(x, x.meta.fenced(t.wall(now)), out, func(code errcode.Code, out *Effects) {
			out.answer(ev, cmp.Or(code, errcode.ConcurrentTransactions))
		})
		return
	}
	next := x.meta
	if !repeated {
		next = fresh(ev.FreshProducerID).begun(t.wall(now), t.cfg.MaxTimeout)
		next.Epoch = 0
	}
	if ev.Timeout > 0 && (!repeated || ev.Intent == ToInit) {
		next.Timeout = min(ev.Timeout, t.cfg.MaxTimeout)
	}
	next.Origin = Origin{ev.Generation, ev.ProducerID, ev.Epoch, outcome}
	if ev.Intent == ToCommit && outcome != Committed {
		next.FailedCommit = ev.failedCommit()
	} else if x.meta.Origin.Generation == ev.Generation {
		next.FailedCommit = x.meta.FailedCommit
	}
	respond := func(_ types.Millis, code errcode.Code, out *Effects) {
		switch {
		case code != errcode.None:
			out.answer(ev, code)
		case outcome == InDoubt:
			out.answer(ev, errcode.InvalidTxnState)
		case ev.Intent == ToWrite, ev.Intent == ToCommit && outcome != Committed:
			out.answer(ev, errcode.UnknownProducerID)
		default:
			out.reply(ev.Request, EndResponse{ProducerID: next.ProducerID, Epoch: next.Epoch})
		}
	}
	if repeated && next.Origin == x.meta.Origin && next.FailedCommit == x.meta.FailedCommit && next.Timeout == x.meta.Timeout {
		respond(now, errcode.None, out)
		return
	}
	if !repeated {
		out.Notes = append(out.Notes, Note{ID: ev.ID, What: "adopting a transactional producer of a mirror's source", Metadata: next})
	}
	t.change(x, next, out, respond)
}

func (ev Adopt) failedCommit() FailedCommit {
	failed := FailedCommit{IsSet: true, ProducerID: ev.ProducerID, MarkerEpoch: ev.Epoch}
	if ev.Bumps {
		failed.MarkerEpoch++
	}
	return failed
}
