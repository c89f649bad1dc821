package failover

import (
	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/follow/copier"
	"tidemark/internal/mirror/host"
	"tidemark/internal/storage/log"
)

// applyDeferredStart repeats a deletion of the source before a promotion at a consistent point. The start may date from
// an earlier topic of that name, so it counts only up to where the source's present log was seen to start.
func applyDeferredStart(o host.Owned, c *copier.Copier, req core.PromoteRequest, start types.Offset) error {
	if start <= 0 || req.At == nil || o.Log() == nil || !o.MayDelete() {
		return nil
	}
	planned, err := c.Rehearse(o, req)
	if err != nil || planned.Outcome == core.AlreadyPromoted {
		return nil // the promotion itself reports the error
	}
	reason := log.CutReason{
		Cause: log.CauseLogStart, Order: log.OrderedBySource, Note: "the source's log start", LeaderHighWatermark: types.NoOffset,
	}
	_, err = o.Log().RaiseLogStart(min(start, planned.Made.SourceStart, planned.Made.LogEnd), true, reason)
	return err
}

// savedStarts returns the source's log starts that the metadata has, where they lie within a log that follows them.
func (pr *Promoter) savedStarts(todo []promoting) map[types.TopicPartition]types.Offset {
	if pr.link.ConfigPolicy().KeepsHistory() {
		return nil
	}
	image, starts := pr.link.Node.Image(), map[types.TopicPartition]types.Offset{}
	for _, p := range todo {
		rec, _ := image.Partition(p.id.Topic, p.id.Number)
		view, isOpen := p.part.View()
		if !isOpen || !host.FollowsSource(rec, pr.link.Name) || rec.Mirror.State != meta.MirrorMirroring {
			continue
		}
		if start := image.SourceOffsets(p.id, rec.Mirror).Start; view.LogStart < start && start <= view.LogEnd {
			starts[p.tp] = start
		}
	}
	return starts
}
