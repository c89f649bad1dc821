package mirrorcmd

import (
	"context"
	"fmt"
	"sync"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/operator/cli/cmdenv"
	"tidemark/internal/operator/console"
)

// withPlanningProgress sends a request for which the node plans a return or a restore. While that takes long, it prints
// the node's progress on standard error.
func withPlanningProgress[In, Out any](
	ctx context.Context, s cmdenv.Streams, cl *console.Client,
	send func(context.Context, string, In) (Out, error), mirror string, request In,
) (Out, error) {
	var reporter sync.WaitGroup
	defer reporter.Wait()
	waiting, stop := context.WithCancel(ctx)
	defer stop()
	reporter.Go(func() {
		for began := time.Now(); clock.Sleep(waiting, repeatEvery) == nil; {
			line := fmt.Sprintf("planning for %s", time.Since(began).Round(time.Second))
			progress, _ := cl.PlanningProgress(waiting, mirror) // the planning reports its own errors
			if progress.Step != "" {
				line += ": " + cmdenv.Escape(progress.Step)
			}
			fmt.Fprintln(s.Err, line)
		}
	})
	return send(ctx, mirror, request)
}
