package mirrorcmd

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/returnplan/returnapi"
	"tidemark/internal/mirror/status"
	"tidemark/internal/operator/cli/cmdenv"
	"tidemark/internal/operator/console"
)

const (
	waitPoll = 2 * time.Second
	// leastWait also applies if Kafka does not say how long to wait; it exceeds the default transaction timeout.
	leastWait  = 75 * time.Second
	waitMargin = 15 * time.Second
)

// awaited returns the plan's blockers that the command waits for. A return waits if there are no others. A dry run does
// with --wait, also for a Kafka that has a tail and is to be truncated next, and for the recommended plan.
func (c *mirrorReturnCmd) awaited(p status.ReturnPlan) []status.ReturnWait {
	switch {
	case c.DryRun && c.Wait == nil, !c.DryRun && len(p.Waits) < len(p.Blockers):
		return nil
	case c.DryRun && len(p.Waits) == 0 && p.Recommendation != nil:
		return p.Recommendation.Waits
	}
	return p.Waits
}

func describeWaits(waits []status.ReturnWait) string {
	var what []string
	for _, w := range waits {
		what = append(what, w.For)
	}
	return strings.Join(what, " and ")
}

// previewSettled repeats the preview, with a countdown, while the command waits for Kafka.
func (c *mirrorReturnCmd) previewSettled(
	ctx context.Context, s cmdenv.Streams, cl *console.Client, r status.ReturnRequest,
) (whole status.ReturnPlan, err error) {
	var deadline, printedAt time.Time
	var failure error
	err = cmdenv.Watch(ctx, waitPoll, func() (done bool, _ error) {
		whole, failure = withPlanningProgress(ctx, s, cl, cl.PreviewReturn, c.Name, r)
		p := c.proposed(whole)
		waits := c.awaited(p)
		what := "to end " + describeWaits(waits)
		if isRetriable(failure) && c.Wait != nil {
			what = "to start"
			if printedAt.IsZero() { // if the wait times out, the error has the last reason
				what += " (" + phrase.Brief(failure.Error()) + ")"
			}
		} else if failure != nil || len(waits) == 0 {
			return true, nil
		}
		if deadline.IsZero() {
			limit := leastWait
			for _, w := range waits {
				limit = max(limit, time.Duration(w.ExpectedMs)*time.Millisecond+waitMargin)
			}
			deadline = time.Now().Add(*cmp.Or(c.Wait, &limit))
			if time.Until(deadline) > 0 {
				printLines(s, "", p.Blockers...)
			}
		}
		left := time.Until(deadline)
		if left > 0 && time.Since(printedAt) > repeatEvery {
			printedAt = time.Now()
			printLines(s, "", fmt.Sprintf("waiting up to %s for Kafka %s", left.Round(time.Second), what))
		}
		return left <= 0, nil
	})
	return whole, cmp.Or(err, ctx.Err(), failure)
}

// hasSettled reports whether a dry run with --wait has read Kafka's topics, and found nothing more to wait for.
func (c *mirrorReturnCmd) hasSettled(p status.ReturnPlan) bool {
	wasRead := len(p.Topics) > 0 && !p.Resumes && !note.Has(p.Findings, returnapi.Denied)
	return c.DryRun && c.Wait != nil && wasRead && len(c.awaited(p)) == 0
}

// endOfWait says how a dry run's wait has ended.
func (c *mirrorReturnCmd) endOfWait(p status.ReturnPlan) (lines []string) {
	if waits := c.awaited(p); c.DryRun && len(waits) > 0 {
		return []string{"The wait has timed out, and Kafka has yet to end " + describeWaits(waits) + "."}
	}
	if c.hasSettled(p) {
		lines = append(lines, "The wait is over: these topics have no open transaction that Kafka would still end.")
	}
	return lines
}
