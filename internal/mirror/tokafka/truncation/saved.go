package truncation

import (
	"context"
	"slices"

	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/vault"
)

var opSaved = peer.Operation[[]types.TopicPartition, []Saved]{Name: "truncation-saved", Timeout: peer.QueryTimeout}

// Saved is one node's copy of a tail that was uploaded since its partition's last failover.
type Saved struct {
	vault.Entry
	Node types.BrokerID `json:"node"`
	// Committed is as in writeback.TailWriters.
	Committed map[types.ProducerID]writeback.Epochs `json:"committed,omitempty"`
}

// Writers says who wrote the tail.
func (s *Saved) Writers() writeback.TailWriters {
	t := s.Truncated
	return writeback.TailWriters{Producers: t.Producers, Committed: s.Committed, Plain: t.Plain, FirstCommitAt: t.FirstCommitAt}
}

// IsContestedBy reports whether another tail has another leader epoch at one of this one's offsets. Epochs that agree at the
// last common offset agree below it too.
func (s *Saved) IsContestedBy(other Saved) bool {
	last := min(s.To, other.To) - 1
	haveRecords := s.DataRecords() > 0 && other.DataRecords() > 0 // a second truncation may remove only a marker
	return haveRecords && other.Cause == s.Cause && last >= max(s.Truncated.Point, other.Truncated.Point) &&
		s.EpochAt(last) != other.EpochAt(last)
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
				saved = append(saved, Saved{Entry: e, Node: svc.env.Node.NodeID(), Committed: svc.committedIn(e)})
			}
		}
	}
	return saved, nil
}

// committedIn returns nil for an entry that cannot be read, which leaves its transactions for a review.
func (svc *Service) committedIn(e vault.Entry) map[types.ProducerID]writeback.Epochs {
	if len(e.Truncated.Producers) == 0 {
		return nil
	}
	writers, err := tasks.WritersOf(func(visit func(*batch.Header, []byte) error) error {
		return svc.env.VaultWriter.Batches(e.ID, visit)
	})
	if err != nil {
		return nil
	}
	return writers.Committed
}
