package log

import (
	"slices"

	"tidemark/internal/core/txn"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
)

// AbortOpenTransactions (W) writes an ABORT marker for each open transaction,
// at the given leader epoch, which has been assigned (R23: before the first
// client write after a promotion), except those of the spared producers. It gives the aborted transactions.
func (l *Log) AbortOpenTransactions(epoch types.LeaderEpoch, now types.Millis, spared ...types.ProducerID) ([]txn.Txn, error) {
	open := slices.DeleteFunc(l.OpenTransactions(), func(t txn.Txn) bool { return slices.Contains(spared, t.ProducerID) })
	for _, p := range l.Producers() {
		if p.TxnFirstOffset < 0 || slices.Contains(spared, p.ID) {
			continue
		}
		raw := batch.NewMarker(batch.Abort, p.ID, p.Epoch, max(p.CoordinatorEpoch, 0), now)
		if _, err := l.AppendAsLeader(raw, epoch, LeaderAppend{Origin: OriginCoordinator}); err != nil {
			return nil, err
		}
	}
	return open, nil
}
