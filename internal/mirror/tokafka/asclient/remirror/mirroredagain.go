package remirror

import (
	"context"

	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/peer"
)

// HasCopied implements recovery.Mirrored.
func (svc *Service) HasCopied(
	ctx context.Context, ret *meta.Return, partitions []types.TopicPartition,
) map[types.TopicPartition]bool {
	image := svc.env.Node.Image()
	byLeader := map[types.BrokerID][]claim{}
	for _, tp := range partitions {
		t := ret.Topic(tp.Topic)
		end := t.KafkaEnd(int(tp.Partition))
		c := claim{TopicPartition: tp, KafkaID: t.KafkaID, From: end, To: end}
		if _, rec := mirrorOf(image, c); rec != nil && !control.NeedsLeader(image, rec) {
			byLeader[rec.Leader] = append(byLeader[rec.Leader], c)
		}
	}
	ctx, cancel := context.WithTimeout(ctx, peer.StatusTimeout)
	defer cancel()
	isCopied := map[types.TopicPartition]bool{}
	for leader, claims := range byLeader {
		proofs, _ := opConfirm.AskOne(ctx, svc.peers, leader, "", claims)
		for i, c := range claims[:min(len(claims), len(proofs))] {
			isCopied[c.TopicPartition] = proofs[i] != proofPending
		}
	}
	return isCopied
}

func partitionsOf(claims []claim) map[types.TopicPartition]bool {
	partitions := map[types.TopicPartition]bool{}
	for _, c := range claims {
		partitions[c.TopicPartition] = true
	}
	return partitions
}
