package server

import (
	"context"
	"maps"
	"slices"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/broker/api"
	"tidemark/internal/broker/coordinator/shares"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/protocol/source"
	"tidemark/internal/protocol/wire"
)

// sharePeerTimeout limits a request to another broker. It exceeds the default of offsets.commit.timeout.ms.
const sharePeerTimeout = 6 * time.Second

// shareNode connects share groups to this node and to the other brokers. It implements api.Shares.
type shareNode struct {
	*shares.Service
	b *Broker
}

func newShareNode(b *Broker) *shareNode {
	n := &shareNode{b: b}
	n.Service = shares.New(shares.Deps{
		Context: b.ctx, Config: b.cfg, Image: b.Image, Partitions: (*served)(b), Now: b.opts.Now, Random: b.fresh, Store: n.store, Rules: b.rules.Groups.Shares,
	})
	return n
}

func (n *shareNode) store(ctx context.Context, req *wire.ShareStateRequest) (*wire.ShareStateResponse, error) {
	coordinator, err := n.b.Groups().FindCoordinator(ctx, req.Group)
	if err != nil {
		return nil, err
	}
	if coordinator == n.b.cfg.NodeID {
		return n.b.Groups().ShareState(ctx, req), nil
	}
	ctx, cancel := clock.WithTimeout(ctx, sharePeerTimeout)
	defer cancel()
	resp, err := askPeer(ctx, n.b, coordinator, func(ctx context.Context, c *source.Client) (*wire.ShareStateResponse, error) {
		return c.ShareState(ctx, coordinator, req)
	})
	if err == nil && resp.ErrorCode == wire.ErrClusterAuthorizationFailed {
		n.b.logger.Warn("cannot store the state of a share group: this broker needs CLUSTER_ACTION on the cluster", "group", req.Group, "coordinator", coordinator)
	}
	return resp, err
}

// HighWatermarks implements api.Shares.
func (n *shareNode) HighWatermarks(ctx context.Context, partitions []types.TopicPartition) map[types.TopicPartition]types.Offset {
	image := n.b.Image()
	found, remote := map[types.TopicPartition]types.Offset{}, map[types.BrokerID][]source.OffsetQuery{}
	for _, tp := range partitions {
		topic, ok := image.TopicByName(tp.Topic)
		if !ok {
			continue
		}
		record, _ := image.Partition(topic.Record.ID, tp.Partition)
		if record != nil && record.Leader != n.b.cfg.NodeID {
			remote[record.Leader] = append(remote[record.Leader], source.OffsetQuery{TopicPartition: tp, CurrentEpoch: types.NoLeaderEpoch, Timestamp: source.Latest})
		} else if offset, here := n.b.partitions.HighWatermark(topic.Record.ID, tp.Partition); here {
			found[tp] = offset
		}
	}
	ctx, cancel := clock.WithTimeout(ctx, sharePeerTimeout)
	defer cancel()
	leaders := slices.Sorted(maps.Keys(remote))
	responses := make([]host.SourceOffsets, len(leaders))
	_ = clock.Each(ctx, len(leaders), len(leaders), func(i int) { // after any error, the caller reports an unknown lag
		responses[i], _ = askPeer(ctx, n.b, leaders[i], func(ctx context.Context, c *source.Client) (host.SourceOffsets, error) {
			return c.ListOffsets(ctx, leaders[i], remote[leaders[i]])
		})
	})
	for _, answers := range responses {
		for tp, a := range answers {
			if a.Code == 0 {
				found[tp] = a.Offset
			}
		}
	}
	return found
}

var _ api.Shares = (*shareNode)(nil)
