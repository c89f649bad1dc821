package rateshare

import (
	"context"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/peer"
)

const opDemand = "rate-demand"

// Node is the broker that a divider runs on.
type Node interface {
	Image() *meta.Image
	NodeID() types.BrokerID
}

// Register serves this node's demands. divider returns nil for a mirror that does not run here.
func Register(peers *peer.Router, divider func(mirror string) *Divider) {
	peers.Handle(opDemand, func(_ context.Context, req peer.Request) ([]peer.Outcome, error) {
		if d := divider(req.Mirror); d != nil {
			return []peer.Outcome{{Demand: d.Demand()}}, nil
		}
		return nil, nil
	})
}

// FromPeers returns a Divider.Others that asks the registered brokers.
func FromPeers(node Node, peers *peer.Router, mirror string) func(context.Context) []int64 {
	return func(ctx context.Context) (demands []int64) {
		var others []types.BrokerID
		for b := range node.Image().Brokers() {
			if b.ID != node.NodeID() {
				others, demands = append(others, b.ID), append(demands, Unbounded)
			}
		}
		// A broker that fails stays at Unbounded, so its share is left for it.
		responses, _ := peers.Ask(ctx, others, opDemand, peer.Request{Mirror: mirror}, Interval)
		for i := range min(len(responses), len(demands)) {
			demands[i] = responses[i].Demand
		}
		return demands
	}
}
