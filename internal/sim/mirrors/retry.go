package mirrors

import (
	"slices"

	"tidemark/internal/core/timeline"
	"tidemark/internal/sim/cluster"
	"tidemark/internal/sim/workload"
)

// With a small promotion step, two clusters can use the same leader epoch on different timelines. A producer that
// retries its batch at the promoted cluster can then get the same offset there too, so the two batches have equal bytes.

// isRetryOnNewTimeline reports whether a producer has written a batch to this leader, although equal bytes exist on other timelines.
func (s *siteJudge) isRetryOnNewTimeline(m *cluster.Machine, h *cluster.Held, b *workload.Batch, found *grain, others []*grain) bool {
	equal := others
	if found != nil {
		equal = []*grain{found}
	}
	epoch, err := h.Part.ServingEpoch()
	rec, _ := m.Node.Image().Partition(h.ID.Topic, h.ID.Number)
	if len(equal) == 0 || err != nil || epoch != b.Epoch || rec == nil || !rec.Writable {
		return false
	}
	current, _ := rec.Timelines.Last()
	if slices.ContainsFunc(equal, func(g *grain) bool { return g.timeline == current.ID }) {
		return false
	}
	return slices.Contains(s.a.attempts[bodySum(b.Raw)], attempt{m: m, part: h.ID})
}

// belongsTo returns a test of whether a batch is on the timelines that a replica has applied.
func (a *arbiter) belongsTo(h *cluster.Held) func(*grain) bool {
	return func(g *grain) bool {
		text, _ := h.Part.Log().TimelineCheckpoint()
		applied, err := timeline.ParseCheckpoint(text)
		return err == nil && a.isOf(g, applied.List)
	}
}
