package switchover

import (
	"context"
	"runtime"
	"slices"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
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
	s.awaitCompared(ctx, responses, began.Add(s.timeout/2))
	if len(s.list) >= collectFrom {
		runtime.GC()
	}
	s.quietTook = clock.Since(ctx, began)
	s.svc.env.Logger.Info("the source's quiet partitions are fenced", "mirror", s.name, "partitions", len(s.quietEnds))
}

// collectFrom is the number of partitions from which garbage is collected before the busy ones are fenced.
// The final checks would otherwise trigger a collection, of up to a second, while producers wait.
const collectFrom = 10_000

// comparedPollPer is the part of the polling interval that each partition adds, because a poll lists them all.
const comparedPollPer = 30 * time.Microsecond

// comparedStalls is the number of polls in a row without progress after which awaitCompared gives up.
const comparedStalls = 5

// awaitCompared waits until the copies have been compared with the source in their fences' leader epochs (R26).
// The busy partitions' last records and promotions would otherwise queue behind that work. It is only
// for speed, so it ends at the deadline or when progress stops.
func (s *sides) awaitCompared(ctx context.Context, fences []fenced, deadline time.Time) {
	poll := switchLook + time.Duration(len(fences))*comparedPollPer
	for stalls := 0; len(fences) > 0 && stalls < comparedStalls && clock.Now(ctx).Before(deadline); {
		if !host.Sleep(ctx, poll) {
			return
		}
		copies, before := s.ends(), len(fences)
		fences = slices.DeleteFunc(fences, func(f fenced) bool { return copies[f.TopicPartition].confirmedIn >= f.LeaderEpoch })
		stalls++
		if len(fences) < before {
			stalls = 0
		}
	}
}

// awaitBusy waits until the partitions that were fenced last have been copied, or ctx ends.
// Polling only those keeps the pause short. The caller still checks every partition.
func (s *sides) awaitBusy(ctx context.Context, ends map[types.TopicPartition]types.Offset) {
	if len(s.quietEnds) == 0 {
		return
	}
	for waiting := s.busy(); len(waiting) > 0; {
		copies := s.ends(waiting...)
		waiting = slices.DeleteFunc(waiting, func(p switched) bool { return copies[p.tp].end >= ends[p.tp] })
		if len(waiting) > 0 && !host.Sleep(ctx, switchLook) {
			return
		}
	}
}

// busy returns the partitions whose final ends fenceQuiet has not found.
func (s *sides) busy() []switched {
	return slices.DeleteFunc(slices.Clone(s.list), func(p switched) bool {
		_, quiet := s.quietEnds[p.tp]
		return quiet
	})
}
