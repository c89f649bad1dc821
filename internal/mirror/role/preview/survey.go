package preview

import (
	"context"
	"errors"

	"tidemark/internal/broker/coordinator"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/logread"
)

// Survey counts what the cuts would take of the leader's log. From a damaged batch on, every offset counts as a record.
func Survey(l *log.Log, p *status.PartitionPlan) error {
	producers := map[types.ProducerID]bool{}
	for _, c := range p.Cuts {
		cursor := logread.Scan(l, c.From, c.To)
		for cursor.Next() {
			h := &cursor.Header
			p.Records += int64(h.RecordsCount)
			if h.IsControl() {
				p.Markers += int64(h.RecordsCount)
			}
			p.Bytes += int64(h.Size())
			if p.MinTimestamp < 0 || h.BaseTimestamp < p.MinTimestamp {
				p.MinTimestamp = h.BaseTimestamp
			}
			p.MaxTimestamp = max(p.MaxTimestamp, h.MaxTimestamp)
			if h.ProducerID >= 0 {
				producers[h.ProducerID] = true
			}
		}
		switch err := cursor.Err(); {
		case errors.Is(err, log.ErrDamaged):
			p.Records += int64(c.To - cursor.Pos)
		case err != nil:
			return err
		}
	}
	p.Producers = len(producers)
	return nil
}

// AddPast names the groups that had read past the cuts.
func AddPast(ctx context.Context, peers *peer.Router, out *status.Preview) error {
	place := map[types.TopicPartition]*status.PartitionPlan{}
	var cuts []coordinator.Cut
	for i := range out.Partitions {
		p := &out.Partitions[i]
		if p.CutAt < 0 || p.CutAt >= p.LogEnd {
			continue
		}
		tp := types.TopicPartition{Topic: p.Topic, Partition: p.Partition}
		place[tp] = p
		cuts = append(cuts, coordinator.Cut{TopicPartition: tp, Offset: p.CutAt})
	}
	if len(cuts) == 0 {
		return nil
	}
	past, err := peers.Everywhere(ctx, peer.OpPast, peer.Request{Mirror: out.Mirror, Cuts: cuts}, peer.OperationTimeout)
	for _, o := range past {
		if p := place[o.TopicPartition]; p != nil && o.Past != nil {
			p.Groups = append(p.Groups, *o.Past)
		}
	}
	return err
}
