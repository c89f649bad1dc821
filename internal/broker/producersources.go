package broker

import (
	"tidemark/internal/broker/coordinator/transactions"
	"tidemark/internal/broker/partition"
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
