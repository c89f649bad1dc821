package mirrors

import (
	"fmt"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/sim/cluster"
	"tidemark/internal/storage/batch"
)

// aCrossing gives the judge of a run that has not begun, and one transaction of it that was
// asked to be committed, with records acknowledged in two partitions.
func aCrossing(t *testing.T) (*crossings, *cluster.TransactionRun) {
	t.Helper()
	o, err := Swarm(1, "mirrors-switch-txn")
	if err != nil {
		t.Fatal(err)
	}
	w := newMirrors(1, &o, &mutation{}, nil)
	run := w.crossings.Begins(&cluster.TxnClient{World: w.crossings.worlds[0], ID: w.crossings.ids[0]})
	run.Asked, run.Acked = true, map[int32]types.Offset{0: 0, 1: 0}
	return w.crossings, run
}

// Each check of transactions that go through a switchover fails on what breaks it, and on nothing else.
func TestCrossingsAreJudged(t *testing.T) {
	f := func(breaks string, of map[int32]cluster.Fate, story func(run *cluster.TransactionRun)) {
		t.Helper()
		x, run := aCrossing(t)
		if story != nil {
			story(run)
		}
		x.agree("here", run, of)
		found := x.w.k.Failure
		if breaks == "" && found != nil || breaks != "" && (found == nil || found.Invariant != breaks) {
			t.Errorf("found %v, want %q", found, breaks)
		}
	}
	whole, gone := map[int32]cluster.Fate{0: cluster.Committed, 1: cluster.Committed}, map[int32]cluster.Fate{0: cluster.Aborted, 1: cluster.Aborted}
	wasTold := func(f cluster.Fate) func(*cluster.TransactionRun) {
		return func(run *cluster.TransactionRun) { run.Told = f }
	}
	f("", whole, wasTold(cluster.Committed))
	f("", gone, wasTold(cluster.Aborted))
	f("", gone, nil)
	f("", nil, nil)
	f("TxnWhole", map[int32]cluster.Fate{0: cluster.Committed, 1: cluster.Aborted}, nil)
	f("TxnWhole", map[int32]cluster.Fate{0: cluster.Committed, 1: cluster.Open}, nil)
	f("TxnWhole", map[int32]cluster.Fate{0: cluster.Committed}, nil)
	f("TxnWhole", nil, wasTold(cluster.Committed))
	f("TxnWhole", gone, wasTold(cluster.Committed))
	f("TxnWhole", whole, wasTold(cluster.Aborted))
	f("TxnWhole", whole, func(run *cluster.TransactionRun) { run.Asked = false })
	f("NoAbortedRead", gone, func(run *cluster.TransactionRun) { run.Read = true })
	f("NoAbortedRead", whole, func(run *cluster.TransactionRun) { run.Hidden = true })
}

// Behind a fence a log takes the end of a transaction that is open in it, and nothing else.
func TestWhatPassesAFence(t *testing.T) {
	x, run := aCrossing(t)
	closed := &meta.PartitionRecord{Fence: &meta.Fence{}}
	data, end := &grain{raw: batchOf(t, run)}, batch.NewMarker(batch.Commit, 5, 1, 1, 1)
	f := func(rec *meta.PartitionRecord, raw []byte, behind *grain, want bool) {
		t.Helper()
		h, err := batch.ParseHeader(raw)
		if err != nil {
			t.Fatal(err)
		}
		if got := x.w.endsBehindFence(rec, &h, behind); got != want {
			t.Errorf("%v, want %v", got, want)
		}
	}
	f(closed, end, data, true)
	f(closed, end, &grain{raw: end, parent: data}, false)
	f(closed, end, nil, false)
	f(closed, data.raw, data, false)
	f(&meta.PartitionRecord{}, end, data, false)
}

// A log that has a producer's batch twice is found, two logs that have it once are not.
func TestAProducersBatchIsThereOnce(t *testing.T) {
	x, run := aCrossing(t)
	c := x.w.sites[0]
	s := c.judge
	m := c.Machines[0]
	h := &cluster.Held{ID: meta.PartitionID{Number: 1}}
	raw := batchOf(t, run)
	first, again := &grain{raw: raw}, &grain{raw: raw, base: 1}
	here, there := &siteLog{}, &siteLog{}
	s.once(m, h, here, first)
	here.seq = append(here.seq, first)
	s.once(m, h, here, first)
	s.once(m, h, there, first)
	s.once(m, h, there, again)
	if x.w.k.Failure != nil {
		t.Fatal(x.w.k.Failure)
	}
	x.sent = map[sentKey][]*grain{}
	s.once(m, h, here, first)
	s.once(m, h, here, again)
	if x.w.k.Failure == nil || x.w.k.Failure.Invariant != "NoDuplicate" {
		t.Errorf("found %v", x.w.k.Failure)
	}
}

// batchOf builds a batch of a transaction, from producer 5 in epoch 1.
func batchOf(t *testing.T, run *cluster.TransactionRun) []byte {
	t.Helper()
	b := batch.NewBuilder(batch.BuilderOptions{Transactional: true, Producer: &batch.Producer{ID: 5, Epoch: 1}})
	b.Append(1, nil, fmt.Appendf(nil, "%s%d of a test", cluster.TxnMark, run.Number))
	raw, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	return raw
}
