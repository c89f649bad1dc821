package partition

import (
	"errors"

	"tidemark/internal/core/txn"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/wire"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/log"
)

// SequenceGap is an idempotent producer's first batch after records of its that a promotion lost.
type SequenceGap struct {
	types.TopicPartition
	Mirror     string
	ProducerID types.ProducerID
	Records    int64
	// Offset is where the producer continued.
	Offset types.Offset
}

// gapRetries holds only while serving is unchanged, because a leader that cannot serve rejects
// batches without looking at them. The shard owns it.
type gapRetries struct {
	serving *serving
	txn.Retries
}

// justPromotedMs is how long after a promotion batches may be in flight behind one that the mirror rejected.
const justPromotedMs types.Millis = 600_000

// appendAfterGap handles a batch that a promoted log found out of order. If a lost tail can
// explain it, the producer is asked to retry until the batch is known to be its oldest.
func (p *Partition) appendAfterGap(op *appendOp, s *serving, a log.LeaderAppend) (log.Appended, error) {
	h, err := batch.ParseHeader(op.raw)
	if err != nil {
		return log.Appended{}, err
	}
	promotion := &p.record.Promotions[len(p.record.Promotions)-1]
	b, gap, ok := p.log.GapBefore(&h, promotion.LogEnd)
	if !ok {
		return log.Appended{}, txn.ErrOutOfOrderSequence
	}
	if p.gaps == nil || p.gaps.serving != s {
		p.gaps = &gapRetries{serving: s}
	}
	connection := ""
	if op.req.Connection != nil {
		connection = op.req.Connection.String()
	}
	forgotten := !gap.Certain && p.env.now()-promotion.At > justPromotedMs // any start is accepted (KIP-360)
	if !forgotten && !p.env.rules.GapsAtOnce && !p.gaps.IsOldest(b, connection) {
		// After most other retriable codes, franz-go waits seconds for new metadata.
		return log.Appended{}, wire.Errorf(wire.ErrRequestTimedOut,
			"Partition %s has failed over and does not have producer %d's records before sequence %d; retry from the "+
				"oldest unacknowledged batch.", p.tp, b.ProducerID, b.FirstSequence)
	}
	a.AcceptGap = true
	done, err := p.log.AppendAsLeader(op.raw, s.epoch, a)
	if err == nil && gap.Certain && p.env.sequenceGap != nil {
		p.env.sequenceGap(SequenceGap{TopicPartition: p.tp, Mirror: promotion.Mirror, ProducerID: b.ProducerID, Records: gap.Records, Offset: done.First})
	}
	return done, err
}

// appendToLog appends a batch as the leader.
func (p *Partition) appendToLog(op *appendOp, s *serving, a log.LeaderAppend) (log.Appended, error) {
	a.Promoted = len(p.record.Promotions) > 0
	done, err := p.log.AppendAsLeader(op.raw, s.epoch, a)
	if err != nil && a.Promoted && errors.Is(err, txn.ErrOutOfOrderSequence) {
		return p.appendAfterGap(op, s, a)
	}
	return done, err
}
