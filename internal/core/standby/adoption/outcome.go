package adoption

import (
	"slices"

	"tidemark/internal/core/standby/txnhistory"
	"tidemark/internal/core/transaction"
	"tidemark/internal/core/types"
)

// facts is a set of conditions that hold for a retried commit. docs/internals/promotion.md
// defines each of them and has the table below.
type facts uint16

const (
	pending facts = 1 << iota
	unreliable
	version2
	lossless
	consistent
	final
	marked
	unfinished
	sourceAborted
	sourceCommitted
	sourceUndecided
	complete
	hasOffsets
	mayArrive

	factsEnd
)

// rule applies if all facts of with hold and none of without.
type rule struct {
	with, without facts
	outcome       transaction.Outcome
}

// rules is the decision table. The first rule that applies decides, and the outcome is in doubt if none does.
var rules = []rule{
	{pending, 0, transaction.Pending},
	{unreliable, 0, transaction.InDoubt},

	{version2 | marked | complete, unfinished, transaction.Committed},
	{version2 | marked, 0, transaction.InDoubt},
	{version2 | lossless | complete, unfinished, transaction.Committed},

	{sourceAborted, 0, transaction.Aborted},
	{mayArrive, 0, transaction.InDoubt},

	{lossless | final | complete, unfinished, transaction.Committed},
	{lossless | final | marked | unfinished | sourceCommitted, 0, transaction.InDoubt},
	{lossless | unfinished, 0, transaction.Aborted},
	{lossless | final | sourceUndecided, 0, transaction.Aborted},
	{lossless | final, marked | hasOffsets, transaction.Aborted},

	{0, lossless | marked, transaction.Aborted},
	{consistent | unfinished, lossless | complete, transaction.Aborted},
}

// decide returns the outcome and the index of the rule that gave it, which is len(rules) for none.
func (f facts) decide() (transaction.Outcome, int) {
	for i, r := range rules {
		if f&r.with == r.with && f&r.without == 0 {
			return r.outcome, i
		}
	}
	return transaction.InDoubt, len(rules)
}

func when(holds bool, f facts) facts {
	if holds {
		return f
	}
	return 0
}

// factsOf reduces the evidence about a producer's last transaction to the conditions of the table.
func factsOf(p Producer, e *Evidence) facts {
	f := when(e.Incomplete || e.any(func(t Trace) bool { return t.Ending == Unreplicated }), pending) |
		when(e.Unreliable, unreliable) | when(e.Consistent, consistent) | when(e.Final, final) |
		when(e.any(func(t Trace) bool { return t.Epoch-1 == p.Epoch && t.Ending == AbortMarker && !t.Inherited }), sourceAborted)
	if p.Bumps {
		return f | version2 | factsByEpoch(p, e) | factsOfState(p, e, int(p.Epoch)+1)
	}
	return f | factsByOrder(p, e) | factsOfState(p, e, int(p.Epoch))
}

// factsByEpoch is for transaction version 2: the transaction's records have the producer's epoch, and its markers the next one.
func factsByEpoch(p Producer, e *Evidence) facts {
	next := int(p.Epoch) + 1
	lacksMarker := func(t Trace) bool { return t.Epoch == p.Epoch && t.HasRecords }
	// A commit marker in the epoch of its records shows that the source did not use version 2.
	otherVersion := e.any(func(t Trace) bool { return lacksMarker(t) && t.Ending == CommitMarker })
	return when(otherVersion, unreliable) | when(e.Lossless, lossless) |
		when(e.has(next, CommitMarker, Unreadable), marked) | when(e.has(next, AbortMarker) || e.any(lacksMarker), unfinished)
}

// factsByOrder is for older producers, whose transactions share an epoch: a marker may belong to an earlier transaction.
func factsByOrder(p Producer, e *Evidence) facts {
	// Nothing is known about losses before the source became the primary.
	onlyInherited := len(e.Traces) > 0 && !e.any(func(t Trace) bool { return !t.Inherited })
	return when(e.Lossless && !onlyInherited, lossless) |
		when(e.has(int(p.Epoch), CommitMarker, Unreadable), marked) | when(e.has(int(p.Epoch), Interrupted), unfinished)
}

// factsOfState compares the source's transaction state with the commit markers of an epoch.
func factsOfState(p Producer, e *Evidence, markerEpoch int) facts {
	commit := e.Instance.committed(p)
	if commit == nil {
		return when(e.Instance != nil && e.Instance.Commit == nil, sourceUndecided) | when(e.Copying, mayArrive)
	}
	if len(commit.Partitions) == 0 { // compaction has removed the list, so it may have had any partition
		return sourceCommitted | hasOffsets | when(e.Copying, mayArrive)
	}
	hasMarker := map[types.TopicPartition]bool{}
	for _, t := range e.Traces {
		hasMarker[t.TopicPartition] = int(t.Epoch) == markerEpoch && t.Ending == CommitMarker
	}
	lists := func(f func(types.TopicPartition) bool) bool { return slices.ContainsFunc(commit.Partitions, f) }
	// Without version 2, the list may be that of an earlier transaction.
	arrives := e.Copying && (!p.Bumps || lists(e.IsUnpromoted))
	return sourceCommitted | when(arrives, mayArrive) |
		when(!lists(func(tp types.TopicPartition) bool { return e.IsMirrored(tp) && !hasMarker[tp] }), complete) |
		when(lists(func(tp types.TopicPartition) bool { return tp.Topic == txnhistory.OffsetsTopic }), hasOffsets)
}
