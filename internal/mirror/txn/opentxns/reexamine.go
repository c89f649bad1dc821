package opentxns

import (
	"context"
	"errors"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/adoption"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/peer"
)

const opReexamine = "reexamine-transaction"

// Reexamine reports whether a producer's kept transaction is still open in a partition, whose leader then
// passes it on again. No later transaction of that producer can have records there while it is open.
func (s *Service) Reexamine(
	ctx context.Context, leader types.BrokerID, tp types.TopicPartition, id types.ProducerID,
) (bool, error) {
	req := peer.Request{Settle: []types.TopicPartition{tp}, Producer: &adoption.Producer{ProducerID: id}}
	open, err := s.d.Peers.Ask(ctx, []types.BrokerID{leader}, opReexamine, req, peer.QueryTimeout)
	return len(open) > 0, err
}

func (s *Service) reexamineHere(_ context.Context, req peer.Request) ([]peer.Outcome, error) {
	if req.Producer == nil {
		return nil, errors.New("the request names no producer")
	}
	image := s.d.Node.Image()
	led := s.d.LedHere(image, func(t *meta.Topic, p *meta.Partition) bool {
		return slices.Contains(req.Settle, types.TopicPartition{Topic: t.Record.Name, Partition: p.ID.Number})
	})
	if len(led) != 1 {
		return nil, errNotServing
	}
	l := led[0]
	rec, _ := image.Partition(l.ID.Topic, l.ID.Number)
	lg := l.Partition.Log()
	if !HasKept(rec) || !isServed(l, rec) || lg == nil {
		return nil, errNotServing
	}
	for _, t := range lg.OpenTransactions() {
		if t.ProducerID == req.Producer.ProducerID && t.FirstOffset < rec.LastPromotion().LogEnd {
			s.Wake()
			return []peer.Outcome{{TopicPartition: l.Name}}, nil
		}
	}
	return nil, nil
}
