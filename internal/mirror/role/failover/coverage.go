package failover

import (
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

// promotionID names one promotion of a partition.
type promotionID struct {
	id    meta.PartitionID
	epoch types.LeaderEpoch
}

// keepCoverage stores a promotion's coverage in its record, or in memory while the
// cluster's feature level has no field for it.
func (pr *Promoter) keepCoverage(id meta.PartitionID, rec *meta.PartitionRecord, cov meta.Coverage) {
	if len(rec.Promotions) == 0 || cov == (meta.Coverage{}) {
		return
	}
	made := &rec.Promotions[len(rec.Promotions)-1]
	if level := pr.link.Node.Image().FeatureLevel(meta.FeatureMetadata); level >= meta.LevelSourceFacts || level >= meta.LevelSourceState && !cov.Unchecked {
		made.Coverage = cov
		return
	}
	pr.coverages.Store(promotionID{id, made.PromotedEpoch}, cov)
}

// Coverage returns the coverage of a promotion whose record could not hold it.
func (pr *Promoter) Coverage(id meta.PartitionID, epoch types.LeaderEpoch) (meta.Coverage, bool) {
	stored, _ := pr.coverages.Load(promotionID{id, epoch})
	cov, ok := stored.(meta.Coverage)
	return cov, ok
}
