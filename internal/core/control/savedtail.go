package control

import "tidemark/internal/core/meta"

// RecordSavedTail notes how far a writable partition's tail has been saved, unless the partition has failed over again.
func RecordSavedTail(image *meta.Image, id meta.PartitionID, saved meta.SavedTail, me Me) []meta.Plan {
	p, exists := image.PartitionEntry(id.Topic, id.Number)
	if !exists || p.Record == nil || !p.Record.Writable || image.FeatureLevel(meta.FeatureMetadata) < meta.LevelLatest {
		return nil
	}
	if before := p.Record.TailSoFar(); before.FailedOverAt != saved.FailedOverAt || before == saved {
		return nil
	}
	next := p.Record.Clone()
	next.SavedTail = saved
	return []meta.Plan{writePartition(image, p, next, me, "record the saved tail of")}
}
