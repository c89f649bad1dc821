package cluster

import (
	"maps"
	"slices"
	"strings"

	"tidemark/internal/core/meta"
	"tidemark/internal/metastore"
	"tidemark/internal/sim/kernel"
	"tidemark/internal/sim/workload"
)

// allReturned reports whether every in-sync and eligible replica has registered again,
// which permits an election without an operator (R11).
func (j *Judge) allReturned(old *meta.PartitionRecord) bool {
	members := slices.Concat(old.ISR, old.ELR)
	for _, m := range members {
		if j.newest[m.ID] <= m.BrokerEpoch {
			return false
		}
	}
	return len(members) > 0
}

// recovered checks such an election: the leader has every committed batch that one of those
// replicas still has (RecoveryKeepsBest). If it has them all, every guarantee stays in force.
func (j *Judge) recovered(l *ledger, old, rec *meta.PartitionRecord) {
	j.c.Kernel.Probe("election: recovery after a crash")
	leader := j.logOf(l, meta.ISRMember{ID: rec.Leader})
	if j.c.Kernel.Exempts(kernel.LostInCrash, leader == nil || j.lives[rec.LeaderBrokerEpoch].n != j.c.Machine(rec.Leader).Life) {
		j.promiseEnds(l, rec) // it crashed again after its report
		return
	}
	lost := false
	for _, offset := range slices.Sorted(maps.Keys(l.committed)) {
		w := l.committed[offset]
		if w.Next <= leader.Start || w.Next <= leader.End && j.keeps(l, leader, w) && !leader.divergesAt(w) {
			continue
		}
		lost = true
		for _, m := range slices.Concat(old.ISR, old.ELR) {
			if other := j.logOf(l, m); other != nil && other.Has(&w.Batch) {
				j.fail("RecoveryKeepsBest", "%s: broker %d is elected without %s, which broker %d has", j.nameOf(l.id), rec.Leader, w.Batch, m.ID)
				return
			}
		}
	}
	if j.c.Kernel.Exempts(kernel.LostInCrash, lost) {
		j.promiseEnds(l, rec)
	}
}

// divergesAt reports whether the log has a batch of another leader epoch at one of w's offsets.
// Compaction can explain a missing batch, but not a different one.
func (s *shadowLog) divergesAt(w *writtenBatch) bool {
	return slices.ContainsFunc(s.Batches, func(b workload.Batch) bool {
		return b.Base < w.Next && w.Base < b.Next && b.Epoch != w.Epoch
	})
}

// logOf returns a running replica's log, or nil.
func (j *Judge) logOf(l *ledger, member meta.ISRMember) *shadowLog {
	if m := j.c.Machine(member.ID); m != nil && m.Up() {
		if h := m.Held(l.id); h != nil && h.Known {
			return h.shadowLog
		}
	}
	return nil
}

// clusterWideCrashes are runs in which all brokers crash together and some lose unsynced records.
func clusterWideCrashes(o *Options) {
	quickRestarts(o)
	o.PowerLoss = 0.5
	o.Rates = map[string]float64{"write": 300, "read": 20, "crash-all": 8, "cut-link": 4}
}

// equalReports makes all reported logs look alike, so that the preferred replica wins.
func equalReports(_ *StoreLink, txn metastore.Txn) metastore.Txn {
	txn.Then = slices.Clone(txn.Then)
	for i, op := range txn.Then {
		if !strings.Contains(op.Key, "/reports/") {
			continue
		}
		if rec, err := meta.DecodeReport(op.Key, op.Value); err == nil {
			for n := range rec.Logs {
				rec.Logs[n].LastEpoch, rec.Logs[n].LogEnd = 0, 0
			}
			txn.Then[i].Value = rec.Encode()
		}
	}
	return txn
}
