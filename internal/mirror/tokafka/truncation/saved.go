package truncation

import (
	"context"
	"slices"

	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/storage/vault"
)

var opSaved = peer.Operation[[]types.TopicPartition, []Saved]{Name: "truncation-saved", Timeout: peer.QueryTimeout}

// Saved is one node's copy of a tail that was uploaded since its partition's last failover.
type Saved struct {
	vault.Entry
	Node types.BrokerID `json:"node"`
}

// Writers says who wrote the tail.
func (s *Saved) Writers() writeback.TailWriters {
	t := s.Truncated
	return writeback.TailWriters{Producers: t.Producers, Plain: t.Plain, FirstCommitAt: t.FirstCommitAt}
}

// FindSaved returns the copies that the running nodes have. After an error, those of some nodes are missing.
func FindSaved(
	ctx context.Context, peers *peer.Router, mirror string, partitions []types.TopicPartition,
) (map[types.TopicPartition][]Saved, error) {
	lists, err := opSaved.Everywhere(ctx, peers, mirror, partitions)
	found := map[types.TopicPartition][]Saved{}
	for _, tail := range slices.Concat(lists...) {
		tp := types.TopicPartition{Topic: tail.Topic, Partition: tail.Partition}
		found[tp] = append(found[tp], tail)
	}
	return found, err
}

func (svc *Service) serveSaved(_ context.Context, h peer.Header, partitions []types.TopicPartition) ([]Saved, error) {
	image := svc.env.Node.Image()
	rec, err := mirrorIn(image, h.Mirror)
	if err != nil {
		return nil, err
	}
	var saved []Saved
	for _, tp := range partitions {
		p, found := findPartition(image, rec, tp.Topic, tp.Partition)
		if !found {
			continue
		}
		for _, e := range svc.env.VaultWriter.EntriesOf(tp) {
			if e.Truncated != nil && e.TopicID == p.topic.ID && e.Truncated.FailedOverAt == p.promotion.At {
				saved = append(saved, Saved{Entry: e, Node: svc.env.Node.NodeID()})
			}
		}
	}
	return saved, nil
}
