package partition

import (
	"tidemark/internal/base/assert"
	"tidemark/internal/broker/api"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
)

// isFenceChange reports whether a leader epoch has begun only to set or lift a fence. No other broker has led in
// between, so the log is unchanged, and the writes that wait for followers can still be acknowledged. Failing them
// would make their producers send them again to the next primary, which may not recognize the retry.
func isFenceChange(old, next *meta.PartitionRecord) bool {
	if old == nil || next == nil || !old.IsOwn() || !next.IsOwn() {
		return false
	}
	sameLeader := next.LeaderEpoch == old.LeaderEpoch+1 && next.LeaderBrokerEpoch == old.LeaderBrokerEpoch
	return sameLeader && (old.Fence != nil || next.Fence != nil)
}

// stopsAtFence completes an append that a fenced partition does not write (docs/internals/adr/0028). It lets only
// those markers pass that end a transaction which is open in the log. A log with no open transaction therefore has
// its final end, whoever leads it. It runs on the shard.
//
// A marker that would end nothing is acknowledged once the whole log is committed. A retry of a batch that the log
// has is acknowledged as on any leader.
func (p *Partition) stopsAtFence(op *appendOp) bool {
	h, err := batch.ParseHeader(op.raw)
	if err == nil && !h.IsControl() && p.log.HasBatch(&h) {
		return false // the log finds the duplicate, and writes nothing
	}
	if err != nil || !h.IsControl() || op.req.Origin != api.OriginCoordinator {
		op.err = errFenced(p.tp)
		return true
	}
	if p.log.HasOpenTransaction(h.ProducerID) {
		// Invariant I-270: behind a fence a log takes nothing but markers of transactions that are open in it.
		assert.That(h.IsTransactional() && h.IsControl(), "I-270: %s takes a batch of producer %d behind its fence", p.tp, h.ProducerID)
		return false
	}
	v := p.log.View()
	op.res.BaseOffset, op.res.LogStart, op.res.LogAppendTime, op.next = v.LogEnd, v.LogStart, types.NoTimestamp, v.LogEnd
	if v.HighWatermark < v.LogEnd {
		p.appended(op)
	}
	return true
}
