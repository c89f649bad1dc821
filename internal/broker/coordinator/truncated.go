package coordinator

import (
	"context"
	"slices"

	"tidemark/internal/core/errcode"
	"tidemark/internal/core/group"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

// promotedLog names a partition's log from one promotion on.
type promotedLog struct {
	meta.PartitionID
	epoch types.LeaderEpoch
}

// withoutTruncated lowers the offsets that a consistent failover has truncated to its point, unless the log has reached
// them again. A consumer of the standby can have read that far, and would otherwise skip the first new records.
func (c *Coordinator) withoutTruncated(ctx context.Context, offsets []group.CommitOffset) ([]group.CommitOffset, errcode.Code) {
	image := c.o.Image()
	if c.o.PromotedEnd == nil || image.FeatureLevel(meta.FeatureMetadata) < meta.LevelLatest {
		return offsets, errcode.None
	}
	for i, o := range offsets {
		tp := types.TopicPartition{Topic: o.Topic, Partition: o.Partition}
		point, log, isSuspect := truncationBelow(image, tp, o.Offset)
		if !isSuspect {
			continue
		}
		if known, isKnown := c.promotedEnds.Load(log); isKnown && known.(types.Offset) >= o.Offset {
			continue
		}
		end, err := c.o.PromotedEnd(ctx, tp)
		switch _, isPending := PendingCut(image, tp); {
		case err == nil:
			c.promotedEnds.Store(log, end)
		case isPending && !c.awaitsPoint(tp): // the partition must not keep the group from committing its others
			end = point
		default:
			return nil, errcode.CoordinatorLoadInProgress
		}
		if end < o.Offset {
			offsets = slices.Clone(offsets)
			offsets[i].Offset, offsets[i].LeaderEpoch = point, types.NoLeaderEpoch
			offsets[i].Metadata = group.PortableMetadata(o.Metadata)
		}
	}
	return offsets, errcode.None
}

// truncationBelow returns the consistent point of a partition, if that has truncated an offset or is about to.
func truncationBelow(image *meta.Image, tp types.TopicPartition, at types.Offset) (point types.Offset, _ promotedLog, _ bool) {
	t, exists := image.TopicByName(tp.Topic)
	if !exists {
		return 0, promotedLog{}, false
	}
	id := meta.PartitionID{Topic: t.ID, Number: tp.Partition}
	rec, _ := image.Partition(id.Topic, id.Number)
	if made := rec.LastPromotion(); made != nil {
		return made.LogEnd, promotedLog{id, made.PromotedEpoch}, made.LogEnd < at && at <= made.EndBefore
	}
	point, isPending := PendingCut(image, tp)
	if !isPending {
		return 0, promotedLog{}, false
	}
	return point, promotedLog{id, rec.LeaderEpoch}, point < at
}
