package adoption

import (
	"slices"
	"testing"

	"tidemark/internal/core/transaction"
	"tidemark/internal/core/types"
)

func TestTreat(t *testing.T) {
	policy, err := Names{Keep: "mine-.*", Abort: "other-0-0|mine-not"}.Compile()
	if err != nil {
		t.Fatal(err)
	}
	f := func(id string, want Reason, records ...transaction.Metadata) {
		t.Helper()
		if got := policy.Treat(Producer{TransactionalID: id, ProducerID: 7, Epoch: 4}, instance(records...)); got != want {
			t.Errorf("%s after %+v: got %s, want %s", id, records, got, want)
		}
	}
	started, ongoing := record(transaction.Empty, 4, false), record(transaction.Ongoing, 4, false, partition(0))
	committed, aborted := record(transaction.PrepareCommit, 4, false, partition(0)), record(transaction.PrepareAbort, 4, false)
	f("sink-0-12", UnknownID)
	f("sink-0-12", Flink, started)
	f("my-sink-31-0", Flink, started, ongoing, ongoing)
	f("sink-0-12", Flink, started, ongoing, committed)
	f("sink-0-12", Flink, record(transaction.Ongoing, 3, false), record(transaction.PrepareCommit, 3, false), started, ongoing)
	f("sink-0-12", Repeatable, started, ongoing, committed, ongoing)
	f("sink-0-12", EndedAtSource, ongoing, aborted)
	f("sink-0-12", EndedAtSource, ongoing, record(transaction.Empty, 5, false))
	f("sink-0-12", CommitsOffsets, record(transaction.Ongoing, 3, false, offsetsPartition), started, ongoing)
	for _, id := range []string{"payments", "payments-1", "app-0_1", "a-01-2", "x-123456-1", "not-mine-a"} {
		f(id, Repeatable, ongoing)
	}
	f("mine-a", Named, ongoing, committed, ongoing)
	f("mine-a", Named, ongoing, record(transaction.PrepareCommit, 5, true))
	f("mine-a", EndedAtSource, ongoing, aborted, ongoing)
	f("mine-a", CommitsOffsets, record(transaction.Ongoing, 4, false, offsetsPartition))
	f("mine-not", Excluded, ongoing)
	f("other-0-0", Excluded, ongoing)
	if _, err := (Names{Keep: "a)|(b"}).Compile(); err == nil {
		t.Error("an unbalanced expression was accepted")
	}
}

func TestOutcomeOfTwoPhaseCommit(t *testing.T) {
	const unpromoted = 9
	f := func(name string, e Evidence, want transaction.Outcome, endings ...Ending) {
		t.Helper()
		for n, ending := range endings {
			e.Traces = append(e.Traces, Trace{TopicPartition: partition(int32(n)), Epoch: 4, HasRecords: true, Ending: ending})
		}
		e.IsMirrored = func(types.TopicPartition) bool { return true }
		e.IsUnpromoted = func(tp types.TopicPartition) bool { return tp == partition(unpromoted) }
		if got := Decide(Producer{TransactionalID: "sink-0-1", ProducerID: 7, Epoch: 4, Ending: true}, &e).Outcome; got != want {
			t.Errorf("%s: got %d, want %d", name, got, want)
		}
	}
	ongoing, committed := record(transaction.Ongoing, 4, false, partition(0)), record(transaction.PrepareCommit, 4, false, partition(0), partition(1))
	f("open", Evidence{}, transaction.Open, StillOpen, StillOpen)
	f("one marker was mirrored", Evidence{}, transaction.Open, StillOpen, CommitMarker)
	f("a part is aborted", Evidence{}, transaction.InDoubt, StillOpen, Interrupted)
	f("a partition has not reported", Evidence{Incomplete: true}, transaction.Pending, StillOpen)
	f("a part is still mirrored", Evidence{Copying: true}, transaction.Pending, StillOpen, Unreadable)
	f("a part may arrive", Evidence{Copying: true, Instance: instance(record(transaction.Ongoing, 4, false, partition(unpromoted)))}, transaction.Pending, StillOpen)
	f("other topics are mirrored", Evidence{Copying: true, Instance: instance(ongoing)}, transaction.Open, StillOpen)
	f("committed, and a later one may be lost", Evidence{Instance: instance(ongoing, committed)}, transaction.InDoubt, CommitMarker, CommitMarker)
}

func TestPartsOfAKeptTransaction(t *testing.T) {
	p := Producer{ProducerID: 7, Epoch: 4, Ending: true}
	// The transaction is open in partition 0. Partition 1 has the other trace, if there is one.
	f := func(name string, in *Instance, first bool, other Trace, wantDue, wantSplit bool) {
		t.Helper()
		e := &Evidence{Instance: in, Traces: []Trace{{TopicPartition: partition(0), Epoch: 4, HasRecords: true, Ending: StillOpen, First: first}}}
		e.IsMirrored, e.IsUnpromoted = func(types.TopicPartition) bool { return true }, func(types.TopicPartition) bool { return false }
		if other.Ending != "" {
			other.TopicPartition = partition(1)
			e.Traces = append(e.Traces, other)
		}
		parts := PartsOf(p, e)
		if due := slices.Contains(parts.Due, partition(0)); due != wantDue || parts.MaySplit() != wantSplit {
			t.Errorf("%s: got %+v", name, parts)
		}
		if decided := Decide(p, e).Decided; decided != (wantDue && !wantSplit) {
			t.Errorf("%s: decided is %v", name, decided)
		}
	}
	ongoing, committed := record(transaction.Ongoing, 4, false, partition(0), partition(1)), record(transaction.PrepareCommit, 4, false, partition(0), partition(1))
	none, marker, bumpedMarker := Trace{}, Trace{Epoch: 4, HasRecords: true, Ending: CommitMarker}, Trace{Epoch: 5, Ending: CommitMarker}
	interrupted := Trace{Epoch: 4, HasRecords: true, Ending: Interrupted}

	f("unknown", nil, true, none, false, false)
	f("undecided", instance(ongoing), true, none, false, false)
	f("undecided, and a part is aborted", instance(ongoing), true, interrupted, false, false)
	f("the state has the commit", instance(ongoing, committed), true, none, true, false)
	f("the state has the commit, and a part is aborted", instance(ongoing, committed), true, interrupted, true, true)
	f("the next transaction", instance(ongoing, committed), false, none, false, false)
	f("the next transaction in another partition", instance(record(transaction.PrepareCommit, 4, false, partition(1))), true, marker, false, true)
	f("the commit of a later one", instance(ongoing, committed, ongoing, committed), true, none, false, false)

	f("a marker has the commit", instance(ongoing), true, marker, true, false)
	f("a marker, and the state does not list the partition", instance(record(transaction.Ongoing, 4, false, partition(1))), true, marker, false, true)
	f("a marker of an earlier transaction", instance(ongoing, committed, ongoing), true, marker, false, true)
	f("a marker after an abort", instance(ongoing, record(transaction.PrepareAbort, 4, false)), true, marker, false, true)
	f("a later epoch hides the marker", instance(ongoing), true, Trace{Epoch: 5, HasRecords: true, Ending: CommitMarker}, false, true)

	f("version 2: the state has the commit", instance(ongoing, committed, ongoing, record(transaction.CompleteCommit, 5, true)), true, none, true, false)
	f("version 2: a marker has the commit", nil, true, bumpedMarker, true, false)
	f("version 2: the previous transaction's marker", instance(ongoing), true, Trace{Epoch: 4, Ending: CommitMarker}, false, false)
	f("version 2: an abort marker", instance(ongoing), true, Trace{Epoch: 5, Ending: AbortMarker}, false, false)
}

func TestAPartOutsideTheMirrorIsReported(t *testing.T) {
	e := &Evidence{
		Instance: instance(record(transaction.Ongoing, 4, false, partition(0), partition(1))), Lossless: true,
		Traces: []Trace{{TopicPartition: partition(0), Epoch: 4, HasRecords: true, Ending: StillOpen}},
	}
	e.IsMirrored, e.IsUnpromoted = func(tp types.TopicPartition) bool { return tp == partition(0) }, func(types.TopicPartition) bool { return false }
	parts := PartsOf(Producer{ProducerID: 7, Epoch: 4, Ending: true}, e)
	if !parts.MaySplit() || !slices.Equal(parts.Unmirrored, []types.TopicPartition{partition(1)}) {
		t.Errorf("got %+v", parts)
	}
}

func TestAMissedInitializationDoesNotMakeAProducerRepeatable(t *testing.T) {
	in := instance(record(transaction.CompleteCommit, 4, false, partition(0)), record(transaction.Ongoing, 5, false, partition(0)))
	if got := (Policy{}).Treat(Producer{TransactionalID: "sink-0-1", ProducerID: 7, Epoch: 5}, in); got != Flink {
		t.Errorf("got %s", got)
	}
}
