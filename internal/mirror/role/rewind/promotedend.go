package rewind

import (
	"context"
	"fmt"

	"tidemark/internal/broker/coordinator"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
)

var opPromotedEnd = peer.Operation[types.TopicPartition, types.Offset]{Name: "rewind-promoted-end", Timeout: peer.QueryTimeout}

// PromotedEnd asks a partition's leader for its log end. Until a consistent failover has promoted it, that is its point.
func (s *Service) PromotedEnd(ctx context.Context, tp types.TopicPartition) (types.Offset, error) {
	_, rec := host.PartitionByName(s.env.Node.Image(), tp)
	if rec == nil || rec.Leader == types.NoBroker {
		return 0, fmt.Errorf("%s has no leader", tp)
	}
	ends, err := opPromotedEnd.Ask(ctx, s.peers, []types.BrokerID{rec.Leader}, "", tp)
	if err != nil || len(ends) == 0 {
		return 0, fmt.Errorf("the leader of %s has not responded: %w", tp, err)
	}
	return ends[0], nil
}

func (s *Service) promotedEndHere(_ context.Context, _ peer.Header, tp types.TopicPartition) (types.Offset, error) {
	image := s.env.Node.Image()
	if point, isPending := coordinator.PendingCut(image, tp); isPending {
		return point, nil
	}
	id, rec := host.PartitionByName(image, tp)
	part, isHeld := s.env.Node.Partition(id.Topic, id.Number)
	if isHeld && rec.LastPromotion() != nil {
		epoch, err := part.LeaderEpoch() // it serves a new epoch only after its truncation
		if view, isOpen := part.View(); err == nil && epoch >= rec.LeaderEpoch && isOpen {
			return view.LogEnd, nil
		}
	}
	return 0, fmt.Errorf("this node does not serve the promoted log of %s", tp)
}
