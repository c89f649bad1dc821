package switchover

import (
	"context"
	"slices"

	"tidemark/internal/clock"
	"tidemark/internal/core/types"
)

// Fencing takes a metadata write for each partition. A switchover of a large mirror therefore
// fences the quiet partitions while producers still write to the busy ones.

// fenceQuiet fences the partitions that have not grown lately, and notes the ends that are final.
// It reports no errors, because the fence of the others includes whatever it could not finish.
func (s *sides) fenceQuiet(ctx context.Context) {
	if !s.tidemark || len(s.list) <= int(s.link.Settings().PromotionBatch) {
		return
	}
	copies := s.ends()
	quiet := slices.DeleteFunc(slices.Clone(s.list), func(p switched) bool {
		c, reported := copies[p.tp]
		return !reported || c.busy || len(c.open) > 0
	})
	if len(quiet) == len(s.list) {
		return
	}
	began := clock.Now(ctx)
	ctx, cancel := clock.WithTimeout(ctx, s.timeout)
	defer cancel()
	responses, _ := s.askAbout(ctx, quiet, askFenceQuiet)
	s.quietEnds = make(map[types.TopicPartition]types.Offset, len(responses))
	for _, f := range responses {
		if f.Fault == "" && len(f.Open) == 0 {
			s.quietEnds[f.TopicPartition] = f.LogEnd
		}
	}
	s.quietTook = clock.Since(ctx, began)
	s.svc.env.Logger.Info("the source's quiet partitions are fenced", "mirror", s.name, "partitions", len(s.quietEnds))
}

// busy returns the partitions whose final ends fenceQuiet has not found.
func (s *sides) busy() []switched {
	return slices.DeleteFunc(slices.Clone(s.list), func(p switched) bool {
		_, quiet := s.quietEnds[p.tp]
		return quiet
	})
}
