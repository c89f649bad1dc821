package adoption

import (
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/transaction"
	"tidemark/internal/core/types"
)

func partition(n int32) types.TopicPartition { return types.TopicPartition{Topic: "t", Partition: n} }

var offsetsPartition = types.TopicPartition{Topic: "__consumer_offsets"}

// record is a state record of producer 7.
func record(state transaction.State, epoch int16, bumps bool, partitions ...types.TopicPartition) transaction.Metadata {
	return transaction.Metadata{
		ProducerID: 7, PrevProducerID: types.NoProducer, NextProducerID: types.NoProducer, State: state, Epoch: epoch, Bumps: bumps, Partitions: partitions,
	}
}

func instance(records ...transaction.Metadata) (in *Instance) {
	for i := range records {
		in = Apply(in, types.Offset(i), &records[i])
	}
	return in
}

func TestOnlyOlderInstancesAreSuperseded(t *testing.T) {
	f := func(name string, in *Instance, id types.ProducerID, epoch int16, want bool) {
		t.Helper()
		if got := Decide(Producer{ProducerID: id, Epoch: epoch}, &Evidence{Instance: in}).Superseded; got != want {
			t.Errorf("%s: producer %d, epoch %d: superseded %v", name, id, epoch, got)
		}
	}
	f("unknown id", nil, 7, 0, false)
	started := instance(record(transaction.Ongoing, 4, false), record(transaction.Empty, 5, false))
	f("new instance", started, 7, 4, true)
	f("new instance", started, 7, 5, false)
	f("ahead of the state", started, 7, 9, false)
	f("another producer id", started, 6, 5, true)

	timedOut := instance(record(transaction.Ongoing, 4, false), record(transaction.PrepareAbort, 5, false), record(transaction.CompleteAbort, 5, false))
	f("aborted by the coordinator", timedOut, 7, 4, false)
	f("aborted by the coordinator", timedOut, 7, 3, true)
	f("aborted by itself", instance(record(transaction.Ongoing, 5, false), record(transaction.PrepareAbort, 5, false)), 7, 4, true)
	f("compacted abort", instance(record(transaction.CompleteAbort, 5, false)), 7, 4, true)
	f("compacted version 2 commit", instance(record(transaction.CompleteCommit, 5, true)), 7, 4, false)

	prepared, completed := record(transaction.PrepareCommit, lastEpoch+1, true, partition(0)), record(transaction.CompleteCommit, 0, true)
	prepared.NextProducerID, completed.ProducerID, completed.PrevProducerID = 8, 8, 7
	f("overflow, next id", instance(prepared), 8, 3, false)
	overflowed := instance(prepared, completed)
	f("overflow, response lost", overflowed, 7, lastEpoch, false)
	f("overflow, older", overflowed, 7, lastEpoch-1, true)
	if overflowed.committed(Producer{ProducerID: 7, Epoch: lastEpoch}) == nil {
		t.Errorf("the commit is lost at an overflow: %+v", overflowed)
	}

	adopted := record(transaction.Empty, 0, false)
	adopted.Origin = transaction.Origin{Generation: "g", ProducerID: 3, Epoch: 2}
	f("adopted by the source", instance(adopted), 3, 2, false)
	f("older than the adopted", instance(adopted), 3, 1, true)
}

func TestOutcome(t *testing.T) {
	const epoch, unpromoted = 4, 9
	trace := func(n int32, epoch int16, records bool, ending Ending) Trace {
		return Trace{TopicPartition: partition(n), Epoch: epoch, HasRecords: records, Ending: ending}
	}
	inherited := func(t Trace) Trace { t.Inherited = true; return t }
	f := func(name string, bumps bool, e Evidence, want transaction.Outcome, traces ...Trace) {
		t.Helper()
		e.Traces, e.IsMirrored = traces, func(tp types.TopicPartition) bool { return tp.Topic == "t" }
		e.IsUnpromoted = func(tp types.TopicPartition) bool { return tp == partition(unpromoted) }
		if c := Decide(Producer{ProducerID: 7, Epoch: epoch, Ending: true, Bumps: bumps}, &e); c.Outcome != want || c.Superseded {
			t.Errorf("%s: %+v, want outcome %d", name, c, want)
		}
	}
	plain, consistent, switched, copying := Evidence{}, Evidence{Consistent: true}, Evidence{Lossless: true}, Evidence{Copying: true}
	with := func(e Evidence, final bool, records ...transaction.Metadata) Evidence {
		e.Instance, e.Final = instance(records...), final
		return e
	}
	open := trace(1, epoch, true, Interrupted)

	marked, both := trace(0, epoch+1, false, CommitMarker), record(transaction.PrepareCommit, epoch+1, true, partition(0), partition(1), offsetsPartition)
	f("nothing mirrored", true, plain, transaction.Aborted, trace(0, epoch, false, CommitMarker))
	f("open", true, plain, transaction.Aborted, open)
	f("timed out", true, plain, transaction.Aborted, trace(0, epoch+1, false, AbortMarker))
	f("half committed", true, plain, transaction.InDoubt, marked, open)
	f("partitions unknown", true, plain, transaction.InDoubt, marked)
	f("a partition lost", true, with(plain, false, both), transaction.InDoubt, marked)
	f("all markers", true, with(plain, false, both, record(transaction.CompleteCommit, epoch+1, true)), transaction.Committed, marked, trace(1, epoch+1, false, CommitMarker))
	f("truncated", true, with(consistent, false, both), transaction.Aborted, open)
	f("consistent, partitions unknown", true, consistent, transaction.InDoubt, marked)
	f("consistent", true, with(consistent, false, both), transaction.Committed, marked, trace(1, epoch+1, false, CommitMarker))
	f("from before the source's promotion", true, switched, transaction.InDoubt, inherited(marked))
	f("switchover, partitions unknown", true, switched, transaction.InDoubt, marked)
	f("promoted separately, all markers", true, with(copying, false, both), transaction.Committed, marked, trace(1, epoch+1, false, CommitMarker))
	f("open in an unpromoted partition", true, copying, transaction.InDoubt, open, trace(unpromoted, epoch, true, Unreadable))
	f("listed with an unpromoted partition", true, with(copying, false, record(transaction.PrepareCommit, epoch+1, true, partition(unpromoted))), transaction.InDoubt)
	f("not yet in an unpromoted partition", true, copying, transaction.InDoubt, open, trace(unpromoted, epoch, false, Unreadable))
	f("listed without an unpromoted partition", true, with(copying, false, both), transaction.Aborted, open)
	f("timed out before the other partitions are promoted", true, copying, transaction.Aborted, trace(0, epoch+1, false, AbortMarker))
	f("marker deleted", true, switched, transaction.InDoubt, trace(0, epoch+1, false, Unreadable))
	f("offsets only", true, with(switched, true, record(transaction.PrepareCommit, epoch+1, true, offsetsPartition)), transaction.Committed)
	f("offsets without the records", true, with(switched, true, both), transaction.InDoubt)
	f("v1 offsets without the records", false, with(switched, true, record(transaction.PrepareCommit, epoch, false, partition(0), offsetsPartition)), transaction.InDoubt)
	f("version 1 source", true, switched, transaction.InDoubt, trace(0, epoch, true, CommitMarker))
	f("leaderless", true, Evidence{Lossless: true, Incomplete: true}, transaction.Pending, marked)
	f("unreplicated", true, switched, transaction.Pending, trace(0, epoch+1, false, Unreplicated))
	f("expired", true, Evidence{Lossless: true, Unreliable: true}, transaction.InDoubt)

	last, decided := trace(0, epoch, true, CommitMarker), record(transaction.PrepareCommit, epoch, false, partition(0))
	f("v1 open", false, plain, transaction.Aborted, open)
	f("v1 marker may be ahead", false, plain, transaction.InDoubt, last, open)
	f("v1 marker is earlier", false, consistent, transaction.Aborted, last, open)
	f("v1 later one may be lost", false, with(consistent, false, decided), transaction.InDoubt, last)
	f("v1 timed out", false, plain, transaction.Aborted, last, trace(1, epoch+1, false, AbortMarker))
	f("v1 switchover, partitions unknown", false, switched, transaction.InDoubt, last)
	f("v1 switchover, the list may be an earlier one", false, with(switched, false, decided), transaction.InDoubt, last)
	f("v1 switchover, state read", false, with(switched, true, decided), transaction.Committed, last)
	f("v1 switchover, open", false, with(switched, false, decided), transaction.Aborted, last, open)
	f("v1 switchover, markers overtaken", false, with(switched, true, decided), transaction.InDoubt, last, open)
	f("v1 switchover, no records yet", false, with(switched, true, record(transaction.Ongoing, epoch, false)), transaction.Aborted, last)
	f("v1 switchover, stale state", false, with(switched, false, record(transaction.Ongoing, epoch, false)), transaction.InDoubt, last)
	f("v1 switchover after a failover", false, with(switched, true, decided), transaction.InDoubt, inherited(last))

	if !Decide(Producer{Epoch: epoch, Ending: true}, &Evidence{Traces: []Trace{trace(0, epoch+1, true, Interrupted)}}).Superseded {
		t.Error("records of a later epoch do not fence the producer")
	}
}

func TestGather(t *testing.T) {
	promotion := func(name, cluster string, promoted, left int) Promotion {
		mirror := &meta.MirrorRecord{Name: name, StartID: name + "1", SourceClusterID: cluster, Want: meta.WantStopped}
		return Promotion{Mirror: mirror, Promoted: promoted, Left: left, At: 1000, SourceSeenAt: 900}
	}
	p := Producer{ProducerID: 7, Ending: true}
	gather := func(now types.Millis, promotions []Promotion, reports ...Report) (string, *Evidence) {
		return Gather(p, Cluster{Image: meta.Empty("c"), Promotions: promotions, Now: now, ProducerExpiration: 1000}, reports)
	}
	older, newer := &Instance{ProducerID: 7, Offset: 1}, &Instance{ProducerID: 7, Offset: 2}
	a := []Promotion{promotion("a", "A", 2, 0)}

	_, e := gather(1000, a, Report{Mirror: "a", Generation: "a1", Instance: newer, Examined: 1}, Report{Mirror: "a", Generation: "a1", Instance: older, Examined: 1})
	if e.Instance != newer || e.Incomplete || e.Unreliable || e.Generation != "a1" {
		t.Errorf("two nodes: %+v", e)
	}
	if _, e = gather(1000, a, Report{Mirror: "a", Generation: "a0", Instance: newer, Examined: 2}); e.Instance != nil || !e.Incomplete {
		t.Errorf("a report of another generation: %+v", e)
	}
	evicted := Report{Mirror: "a", Generation: "a1", HasEvicted: true}
	if _, e = gather(1000, a, evicted); !Decide(p, e).Superseded {
		t.Error("a producer whose id may have been evicted is not fenced")
	}
	if _, e = gather(1000, a, evicted, Report{Mirror: "a", Generation: "a1", Instance: newer}); Decide(p, e).Superseded {
		t.Error("the newest instance is fenced because another id was evicted")
	}
	if _, e = gather(1501, a); !e.Unreliable {
		t.Error("evidence that may have expired is reliable")
	}
	if _, e = gather(1000, []Promotion{promotion("a", "A", 1, 1)}, Report{Mirror: "a", Generation: "a1", Examined: 1}); !e.Incomplete {
		t.Error("a failover in progress is complete")
	}
	rejected := promotion("a", "A", 1, 0)
	rejected.Earlier, rejected.Consistent = 1, true
	if _, e = gather(1000, []Promotion{rejected}, Report{Mirror: "a", Generation: "a1", Examined: 1}); !e.Incomplete || !e.Consistent {
		t.Errorf("a partition of an earlier generation has not reported: %+v", e)
	}
	if _, e = gather(1000, []Promotion{rejected}, Report{Mirror: "a", Generation: "a1", Examined: 2, Traces: []Trace{{Earlier: true}}}); e.Incomplete || e.Consistent {
		t.Errorf("a trace in a partition of an earlier generation: %+v", e)
	}
	running := promotion("b", "A", 0, 1)
	running.Mirror.Want = meta.WantRunning
	if _, e = gather(1000, append(a, running)); !e.Copying {
		t.Error("another mirror of the source is still copying, and the evidence does not say so")
	}
	if name, e := gather(1000, append(a, promotion("b", "B", 0, 1)), Report{Mirror: "b", Generation: "b1", Instance: newer}); name != "b" || e != nil {
		t.Errorf("a producer of a mirror that is not promoted: %s, %+v", name, e)
	}
	if _, e = gather(1000, append(a, promotion("b", "B", 1, 0))); !e.Unreliable {
		t.Error("a producer that may come from either source has reliable evidence")
	}
}
