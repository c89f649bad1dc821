package control

import (
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

const (
	// clientEpochReach bounds how far above a promotion a client's request can take the epoch, and clientRaisesMax how
	// often. Any reader can send any epoch, and must not be able to use them up.
	clientEpochReach = 1 << 16
	clientRaisesMax  = 8
	// clientEpochMargin covers other clients, which may have heard from the source a little later.
	clientEpochMargin = 16
)

// RaiseEpoch gives a writable partition a higher leader epoch, with the same leader. It plans nothing for any other.
func RaiseEpoch(image *meta.Image, id meta.PartitionID, epoch types.LeaderEpoch, me Me) []meta.Plan {
	p, exists := image.PartitionEntry(id.Topic, id.Number)
	if !exists || p.Record == nil || !p.Record.Writable || p.Record.LeaderEpoch >= epoch {
		return nil
	}
	next := p.Record.Clone()
	next.LeaderEpoch = epoch
	return []meta.Plan{writePartition(image, p, next, me, "raise the leader epoch of")}
}

// PassClientEpoch raises a promoted partition's epoch above one that a client has sent. The source has then held more
// elections than the promotion allowed for, and the client would ignore this cluster's metadata.
func PassClientEpoch(image *meta.Image, id meta.PartitionID, known types.LeaderEpoch, me Me) []meta.Plan {
	if !IsUnseenSourceEpoch(image, id, known) {
		return nil
	}
	p, _ := image.PartitionEntry(id.Topic, id.Number)
	next := p.Record.Clone()
	next.LeaderEpoch = known + clientEpochMargin
	next.SourceEpochs = append(next.SourceEpochs, meta.EpochRange{First: p.Record.LeaderEpoch + 1, Last: next.LeaderEpoch - 1})
	return []meta.Plan{writePartition(image, p, next, me, "pass a client's leader epoch in")}
}

// IsUnseenSourceEpoch reports whether PassClientEpoch would change the partition.
func IsUnseenSourceEpoch(image *meta.Image, id meta.PartitionID, known types.LeaderEpoch) bool {
	rec, _ := image.Partition(id.Topic, id.Number)
	promotion := rec.LastPromotion()
	if promotion == nil || !rec.Writable {
		return false
	}
	isWithinReach := known-promotion.PromotedEpoch < clientEpochReach && known+clientEpochMargin > known
	return known > rec.LeaderEpoch && isWithinReach && len(rec.SourceEpochs) < clientRaisesMax
}
