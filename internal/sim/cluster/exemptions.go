package cluster

import (
	"tidemark/internal/core/types"
	"tidemark/internal/sim/kernel"
	"tidemark/internal/sim/workload"
)

// JustExpired reports whether two uses of an epoch come from one process, whose registration has
// expired in between without its shards having heard of it.
func JustExpired(k *kernel.Kernel, before, now Server, registered bool) bool {
	return k.Exempts(kernel.ExpiredRegistration, !registered && before != now && before.ID == now.ID && before.Life == now.Life)
}

// wroteBeforeCrash reports whether an earlier process of the machine led in an epoch, and so may
// have ended in the middle of an append.
func (j *Judge) wroteBeforeCrash(m *Machine, l *ledger, e types.LeaderEpoch) bool {
	by, served := l.servers[e]
	return j.c.Kernel.Exempts(kernel.WrittenBeforeCrash, served && by.ID == m.ID && by.Life < m.Life && m.kept[l.id] != nil)
}

// mayDrop reports whether a full vault may drop a batch: nobody was promised it (R29).
func (j *Judge) mayDrop(l *ledger, b *workload.Batch) bool {
	w := l.committed[b.Base]
	return j.c.Kernel.Exempts(kernel.DroppedByFullVault, w == nil || w.Epoch != b.Epoch)
}

// isDeposed reports whether an unclean election has followed the leader of an epoch.
func (j *Judge) isDeposed(l *ledger, e types.LeaderEpoch) bool {
	return j.c.Kernel.Exempts(kernel.DeposedLeader, l.isPast(e))
}

// mayStayOpen reports whether an unclean election may have taken a transaction's marker, or its
// coordinator's memory of it.
func (j *txnJudge) mayStayOpen(l *ledger) bool {
	return j.w.k.Exempts(kernel.TransactionNeverEnds, len(j.lost) > 0 || l.unclean >= 0)
}

// lostUnsynced reports whether a power loss may have taken a batch.
func (j *Judge) lostUnsynced(old *remembered, b *workload.Batch) bool {
	return j.c.Kernel.Exempts(kernel.UnsyncedAtPowerLoss, old.lostPower && b.Next > old.synced)
}
