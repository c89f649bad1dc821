package cluster

import (
	"testing"
	"time"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/sim/workload"
	"tidemark/internal/storage/batch"
)

// later begins a transaction of a judge's first id a second from now, in an epoch of its producer 5.
func later(j *txnJudge, epoch int16) *TransactionRun {
	j.w.k.Now += time.Second
	t := j.Begins(&TxnClient{World: j.w, ID: j.w.ids[0], started: j.w.k.Now, ProducerID: 5, Epoch: epoch})
	t.Asked = true
	return t
}

// loses has an unclean election take all of a partition.
func loses(j *txnJudge, id meta.PartitionID) {
	j.w.k.Now += time.Second
	j.w.Cluster.Check.promiseEnds(j.w.Cluster.Check.ledger(id), &meta.PartitionRecord{})
}

// What an unclean election has taken of a partition excuses the transactions that had begun
// before it, there, and no other.
func TestTransactionsAfterAnUncleanElection(t *testing.T) {
	commit, abort := markerOf(batch.Commit), markerOf(batch.Abort)
	f := func(name, breaks string, story func(j *txnJudge, old *TransactionRun)) {
		t.Helper()
		t.Run(name, func(t *testing.T) {
			j, _ := aTxnJudge(t)
			old := later(j, 1)
			readableBatch(j, 0, dataOf(t, old, 1))
			old.Acked[0], old.Told = 0, Aborted
			loses(j, meta.PartitionID{Topic: j.w.Cluster.Topic})
			readableBatch(j, 0, dataOf(t, old, 1)) // still there; its marker isn't
			story(j, old)
			j.wantFound(t, breaks)
		})
	}
	f("the next one's marker is taken for the old one's", "", func(j *txnJudge, _ *TransactionRun) {
		now := later(j, 1)
		readableBatch(j, 0, dataOf(t, now, 1))
		readableBatch(j, 0, commit)
		now.Acked[0], now.Told = 1, Committed
		j.agrees(now)
		j.final()
	})
	f("a new one is half", "TxnWhole", func(j *txnJudge, _ *TransactionRun) {
		now := later(j, 1)
		for p := range int32(2) {
			readableBatch(j, p, dataOf(t, now, 1))
			readableBatch(j, p, [][]byte{commit, abort}[p])
		}
	})
	f("a new one's late batch", "OpenEnds", func(j *txnJudge, _ *TransactionRun) {
		now := later(j, 1)
		readableBatch(j, 0, dataOf(t, now, 1))
		readableBatch(j, 0, abort)
		readableBatch(j, 0, dataOf(t, now, 1))
	})
	f("a new one is committed and not there", "TxnWhole", func(j *txnJudge, _ *TransactionRun) {
		now := later(j, 1)
		now.Acked[0], now.Told = 1, Committed
		j.final()
	})
	f("in another partition the old one is judged as ever", "TxnWhole", func(j *txnJudge, old *TransactionRun) {
		readableBatch(j, 1, dataOf(t, old, 1))
		readableBatch(j, 1, commit)
	})
}

// A coordinator that has lost what it knew gives epochs again: what begins in a higher one
// than anybody has heard of is judged as ever.
func TestTransactionsOfACoordinatorThatForgot(t *testing.T) {
	f := func(epoch int16, forgets, isOld, breaks bool) {
		t.Helper()
		j, _ := aTxnJudge(t)
		x := &TxnClient{World: j.w, ID: j.w.ids[0]}
		j.Hears(5, 3)
		j.given[ProducerEpoch{5, 3}] = x
		if forgets {
			loses(j, j.w.Cluster.txnPartition(x.ID.Name))
		}
		run := later(j, epoch)
		if isOld {
			run.By.started = 0
		}
		run.Told = Committed
		readableBatch(j, 0, dataOf(t, run, epoch))
		readableBatch(j, 0, markerOf(batch.Abort))
		if found := j.w.k.Failure; (found != nil) != breaks || breaks && found.Invariant != "TxnWhole" {
			t.Errorf("epoch %d: found %v", epoch, found)
		}
	}
	f(3, true, false, false)
	f(4, true, false, true)
	f(4, true, true, false) // two old instances may have come to it
	f(3, false, false, true)
}

// A log that compaction has left gaps in is looked at anew from end to end.
func TestGapsInWhatIsLookedAtAnew(t *testing.T) {
	l := &ledger{committed: map[types.Offset]*writtenBatch{}}
	for _, base := range []types.Offset{4, 9, 2} {
		l.committed[base] = &writtenBatch{Batch: workload.Batch{Base: base}}
	}
	l.top = l.committed[9]
	for from, want := range map[types.Offset]types.Offset{0: 2, 2: 2, 3: 4, 5: 9} {
		if w := l.committedFrom(from); w == nil || w.Base != want {
			t.Errorf("from %d: %v", from, w)
		}
	}
	if w := l.committedFrom(10); w != nil {
		t.Errorf("behind the end: %v", w)
	}
}
