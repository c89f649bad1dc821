package partition

import (
	"context"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/log"
)

// extent changes with nearly everything that affects a log's summary. If a change is missed, the next
// start finds that the summary does not match, and opens the log.
type extent struct {
	start, end        types.Offset
	bytes             int64
	segments          int
	wanted, unchecked bool
}

// wantsSummary reports whether a partition is a mirror's only replica, whose log no election can truncate.
func wantsSummary(rec *meta.PartitionRecord) bool {
	return rec != nil && rec.IsMirror() && len(rec.Replicas) == 1
}

// noteExtent has SummarizeQuiet visit the partition if its log has changed.
func (p *Partition) noteExtent(v log.View) {
	var now extent
	if wantsSummary(p.record) {
		now = extent{start: v.LogStart, end: v.LogEnd, bytes: v.Size, segments: v.Segments, wanted: true, unchecked: p.log.Unchecked()}
	}
	if now == p.extent {
		return
	}
	p.extent = now
	if !p.awaitsSummary {
		p.awaitsSummary = true
		p.env.unsummarized.Store(p, p)
	}
}

// SummarizeQuiet stores the summaries of the logs that have become quiet since its last call.
func (set *Set) SummarizeQuiet(ctx context.Context) {
	if set.HasBacklog() || set.session.Image().FeatureLevel(meta.FeatureMetadata) < meta.LevelFaithful {
		return
	}
	for p := range set.walk(&set.env.unsummarized) {
		if ctx.Err() != nil {
			return
		}
		_ = p.Do(ctx, func(*Owned) error { // an offline partition gets no summary
			p.summarize()
			return nil
		})
	}
	if ctx.Err() == nil {
		set.dirs.WriteSummaries()
	}
}

func (p *Partition) summarize() {
	if !p.extent.wanted {
		p.dropSummary()
		return
	}
	switch digest, quietness := log.Summarize(p.log); quietness {
	case log.Quiet:
		p.dir.Summaries.Put(p.tp, digest)
		p.endAwaitingSummary()
	case log.Settling:
		p.dir.Summaries.Forget(p.tp)
	case log.Irregular:
		p.dropSummary()
	}
}

func (p *Partition) dropSummary() {
	p.dir.Summaries.Forget(p.tp)
	p.endAwaitingSummary()
}

func (p *Partition) endAwaitingSummary() {
	p.awaitsSummary = false
	p.env.unsummarized.Delete(p)
}
