package mirror

import (
	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/types"
)

// wantedFrom returns the offset below which the operator chose not to keep a partition's
// records, by its start position or by a retention shorter than the source's.
func (r *run) wantedFrom(topic string, state *meta.MirrorState, logStart types.Offset) types.Offset {
	if configs := r.configs.Load(); configs != nil && (*configs)[topic].Shorter {
		return logStart
	}
	return min(state.ChosenStart, logStart)
}

// coverage compares the log start with the source's. It needs a fetch response, because the
// stored source offsets can be older than the log.
func (c *copier) coverage(state *meta.MirrorState, logStart types.Offset) (cov meta.Coverage) {
	reason, _ := core.ReasonOf(state.Reason)
	cov.SourceDeleted = reason == core.SourceTopicGone
	if seen := c.seen.Load(); seen != nil && seen.start >= 0 && seen.start < logStart && !cov.SourceDeleted {
		wanted := max(c.run.wantedFrom(c.tp.Topic, state, logStart), seen.start)
		cov.BelowStart, cov.Omitted = int64(logStart-wanted), int64(wanted-seen.start)
	}
	return cov
}

// promotionID names one promotion of a partition.
type promotionID struct {
	id    meta.PartitionID
	epoch types.LeaderEpoch
}

// keepCoverage stores a promotion's coverage in its record, or in memory while the
// cluster's feature level has no field for it.
func (r *run) keepCoverage(id meta.PartitionID, rec *meta.PartitionRecord, cov meta.Coverage) {
	if len(rec.Promotions) == 0 || cov == (meta.Coverage{}) {
		return
	}
	made := &rec.Promotions[len(rec.Promotions)-1]
	if r.m.o.Node.Image().FeatureLevel(meta.FeatureMetadata) >= meta.LevelSourceState {
		made.Coverage = cov
		return
	}
	r.coverages.Store(promotionID{id, made.PromotedEpoch}, cov)
}

// covering adds a partition's coverage to its loss.
func (l *Loss) covering(cov meta.Coverage) *Loss {
	l.SourceDeleted = cov.SourceDeleted
	if l.Known {
		l.Records, l.BelowStart, l.Omitted = l.Records+cov.BelowStart, cov.BelowStart, cov.Omitted
	}
	return l
}
