package server

import (
	"context"
	"errors"

	"tidemark/internal/broker/coordinator/transactions"
	"tidemark/internal/broker/partition"
	"tidemark/internal/core/types"
)

// producerSources connects coordinators and partitions to the mirrors, which start after them.
type producerSources struct{ b *Broker }

func (p producerSources) get() transactions.Sources {
	if s := p.b.services.Load(); s != nil && s.mirrors != nil {
		return s.mirrors.Producers()
	}
	return nil
}

func (p producerSources) sequenceGap(g partition.SequenceGap) {
	if s := p.b.services.Load(); s != nil && s.mirrors != nil {
		s.mirrors.Producers().SequenceGap(g.Mirror, g.TopicPartition, g.ProducerID, g.Records, g.Offset)
	}
}

func (p producerSources) promotedEnd(ctx context.Context, tp types.TopicPartition) (types.Offset, error) {
	s := p.b.services.Load()
	if s == nil || s.mirrors == nil {
		return 0, errors.New("the mirrors have not started yet")
	}
	return s.mirrors.Rewinds().PromotedEnd(ctx, tp)
}

func (p producerSources) reexamine(
	ctx context.Context, leader types.BrokerID, tp types.TopicPartition, id types.ProducerID,
) (bool, error) {
	s := p.b.services.Load()
	if s == nil || s.mirrors == nil {
		return false, errors.New("the mirrors have not started yet")
	}
	return s.mirrors.OpenTransactions().Reexamine(ctx, leader, tp, id)
}
