package control

import "tidemark/internal/core/meta"

// ReleaseTombstones ends the tombstone hold of a partition's last promotion, so that no return relies on it.
func ReleaseTombstones(image *meta.Image, id meta.PartitionID, me Me) []meta.Plan {
	p, exists := image.PartitionEntry(id.Topic, id.Number)
	if !exists || image.FeatureLevel(meta.FeatureMetadata) < meta.LevelLatest {
		return nil
	}
	made := p.Record.LastPromotion()
	if made == nil || p.Record.TombstonesReleased == made.At {
		return nil
	}
	next := p.Record.Clone()
	next.TombstonesReleased = made.At
	return []meta.Plan{writePartition(image, p, next, me, "stop keeping the tombstones of")}
}
