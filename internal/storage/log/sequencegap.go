package log

import (
	"tidemark/internal/core/txn"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
)

// Producer (R) is txn.State.Producer.
func (l *Log) Producer(id types.ProducerID) (x txn.Producer, last txn.LastOffsets, known bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.producers.Producer(id)
}

// GapBefore (W) is txn.State.GapBefore for a batch that AppendAsLeader found out of order.
func (l *Log) GapBefore(h *batch.Header, promotedAt types.Offset) (txn.Batch, txn.Gap, bool) {
	b := producerBatch(h, l.marks.end)
	gap, ok := l.producers.GapBefore(b, promotedAt)
	return b, gap, ok
}

// checkSequence checks a client's batch against its producer's last one.
func checkSequence(producers *txn.State, b txn.Batch, a LeaderAppend) (txn.Verdict, error) {
	switch {
	case a.AcceptGap:
		return txn.Verdict{}, nil
	case a.Promoted && b.FirstSequence > 0 && !b.Transactional && !producers.Knows(b.ProducerID):
		return txn.Verdict{}, txn.ErrOutOfOrderSequence
	case a.RefuseGaps:
		if err := producers.CheckBegin(b); err != nil {
			return txn.Verdict{}, err
		}
	}
	return producers.Check(b)
}

// HasBatch (W) reports whether a batch repeats one of its producer's last ones.
func (l *Log) HasBatch(h *batch.Header) bool {
	verdict, err := l.producers.Check(producerBatch(h, l.marks.end))
	return err == nil && verdict.Duplicate
}
