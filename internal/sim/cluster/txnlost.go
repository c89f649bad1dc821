package cluster

import (
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/sim/kernel"
)

// What still holds of transactions where an unclean election has taken records.
//
// Of a partition with records of transactions: whatever has begun since is judged as ever.
// What had begun before may lack records and markers, and a marker that is gone leaves its
// records to the producer's next one. Of a partition of __transaction_state: its
// coordinator may give the epochs again that it gave before, and knows nothing of what
// they did; and two instances that hold one are given the next one both, each as if it
// asked again (KIP-360). What an instance does that was started since, in a higher epoch
// than anybody had heard of, is judged as ever.

// forgotten takes note of an unclean election: what it took back was promised to nobody any more.
func (j *txnJudge) forgotten(id meta.PartitionID) {
	switch {
	case id.Topic == j.w.Topic:
		j.lost[id.Number] = j.w.k.Now
		for _, x := range j.w.ids {
			if j.w.Cluster.txnPartition(x.Name) == id {
				j.forgetEpochs(x)
			}
		}
	case j.isOfTxns(id.Topic):
		delete(j.parts, j.spot(id)) // what is left of it is looked at anew
	}
}

// forgetEpochs forgets which epochs the instances of an id were given.
func (j *txnJudge) forgetEpochs(id *TxnID) {
	for key, x := range j.given {
		if x.ID == id {
			j.floor[key.ID] = j.highest[key.ID]
			delete(j.given, key)
		}
	}
	for pid, e := range j.epochs {
		if e.to.ID == id {
			delete(j.epochs, pid)
		}
	}
	for _, t := range j.runs {
		if t.ID == id {
			j.floor[t.In.ID] = j.highest[t.In.ID]
		}
	}
}

// Hears takes note of an epoch that somebody has heard of.
func (j *txnJudge) Hears(id types.ProducerID, epoch int16) {
	if now, known := j.highest[id]; !known || now < epoch {
		j.highest[id] = epoch
	}
}

// isLost reports whether a coordinator of the id has lost some of what it knew.
func (j *txnJudge) isLost(id *TxnID) bool {
	_, lost := j.lost[j.w.Cluster.txnPartition(id.Name).Number]
	return lost
}

// isOwn reports whether an epoch can be nobody's but an instance's.
func (j *txnJudge) isOwn(x *TxnClient, e ProducerEpoch) bool {
	lost, ok := j.lost[j.w.Cluster.txnPartition(x.ID.Name).Number]
	if !ok {
		return true
	}
	floor, known := j.floor[e.ID]
	return x.started > lost && (!known || e.Epoch > floor)
}

// isSound reports whether the coordinator knows all of a transaction.
func (j *txnJudge) isSound(t *TransactionRun) bool {
	return !j.w.k.Exempts(kernel.TransactionLost, !j.isOwn(t.By, t.In))
}

// isWhole reports whether nothing of a transaction was lost, in a partition or by its coordinator.
func (j *txnJudge) isWhole(l *ledger, t *TransactionRun) bool {
	return j.isSound(t) && !j.w.k.Exempts(kernel.TransactionLost, t.Began <= l.unclean)
}

// committedFrom is the first promised batch from an offset on, nil if there is none.
func (l *ledger) committedFrom(from types.Offset) *writtenBatch {
	if w := l.committed[from]; w != nil || l.top == nil || l.top.Base < from {
		return w
	}
	first := l.top // compaction had taken some before they were promised anew
	for base, w := range l.committed {
		if base >= from && base < first.Base {
			first = w
		}
	}
	return first
}
