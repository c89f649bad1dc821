package mirrorcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
	"tidemark/internal/operator/cli/cmdenv"
	"tidemark/internal/operator/console"
)

type mirrorWaitCmd struct {
	named
	For     string        `help:"caught-up, mirroring, or stopped." enum:"caught-up,mirroring,stopped" default:"caught-up"`
	MaxLag  int64         `help:"With caught-up: maximum lag per partition, in records." default:"0"`
	Timeout time.Duration `help:"How long to wait." default:"5m"`
}

func (c *mirrorWaitCmd) Run(ctx context.Context, s cmdenv.Streams) error {
	cl, err := c.Client()
	if err != nil {
		return err
	}
	began := time.Now()
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	p := cmdenv.NewProgress(s, "mirror "+c.Name)
	defer p.End()
	fresh := freshness{client: cl, mirror: c.Name, patience: c.Timeout / 2}
	missing := "the node has not responded"
	var last *verdict.Verdict
	var first int64 = -1
	err = cmdenv.Watch(ctx, 200*time.Millisecond, func() (bool, error) {
		st, err := cl.Status(ctx, c.Name)
		if err != nil {
			if ctx.Err() != nil {
				return false, nil
			}
			return false, err
		}
		if c.For != "stopped" && staysFailedOver(st) {
			last = nil
			return false, fmt.Errorf("%w: mirror %s has been failed over and copies nothing, so this cluster is the primary; `tidemark mirror status %[2]s` shows the next step",
				cmdenv.ErrUnmet, c.Name)
		}
		missing, last = c.missing(st), st.Verdict
		if c.For == "caught-up" {
			missing = fresh.require(ctx, st.Verdict, missing)
		}
		lag := lagBytes(st)
		first = max(first, lag)
		p.At(first-lag, first)
		return missing == "", nil
	})
	if err == nil && missing != "" && errors.Is(ctx.Err(), context.Canceled) {
		return fmt.Errorf("%w: the wait was interrupted after %s, which does not affect the mirror: %s", cmdenv.ErrUnmet, time.Since(began).Round(time.Second), missing)
	}
	caveat := ""
	if c.For == "caught-up" && last != nil && len(last.Notes) > 0 {
		printVerdict(s.Err, c.Target, last, nil)
		caveat = " The notes above still apply."
	}
	if err == nil && missing != "" {
		return fmt.Errorf("%w after %s: %s", cmdenv.ErrUnmet, c.Timeout, missing)
	}
	if err == nil {
		p.End()
		fmt.Fprintf(s.Err, "Mirror %s is %s.%s\n", c.Name, strings.ReplaceAll(c.For, "-", " "), caveat)
	}
	return err
}

// recheckEvery spaces the checks of a wait that lacks only newer evidence.
const recheckEvery = 10 * time.Second

// freshness keeps a wait from ending on evidence from before it began.
type freshness struct {
	client   *console.Client
	mirror   string
	patience time.Duration

	// since is when the wait began, on the node's clock.
	since     types.Millis
	checkedAt time.Time
}

// require takes each status's verdict and what else is missing, and returns what the wait still lacks.
func (f *freshness) require(ctx context.Context, v *verdict.Verdict, missing string) string {
	const unread = "not everything has been read from the source since the wait began"
	if f.checkedAt.IsZero() {
		if v != nil {
			f.since = v.At
		}
		f.check(ctx)
		return cmp.Or(missing, unread)
	}
	if missing != "" || v == nil || f.since == 0 || v.AsOf >= f.since {
		return missing
	}
	if time.Since(f.checkedAt) > recheckEvery {
		f.check(ctx)
	}
	return unread
}

// check makes every node ask the source again.
func (f *freshness) check(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, f.patience)
	defer cancel()
	_, _ = f.client.Check(ctx, f.mirror) // the status reports any error
	f.checkedAt = time.Now()
}

// staysFailedOver reports whether a mirror is failed over, and no return or switchover is about to make it a standby.
func staysFailedOver(st status.Status) bool {
	s := st.Situation
	return st.State == status.StateStopped && s != nil && s.ReturnStartedAt == 0 && s.State != status.SituationFenced
}

func lagBytes(st status.Status) (sum int64) {
	for _, p := range st.Partitions {
		sum += max(p.LagBytes, 0)
	}
	return sum
}

// missing says what is still in the way of the condition, or "".
func (c *mirrorWaitCmd) missing(st status.Status) string {
	if len(st.Partitions) == 0 {
		return headline(st) + ", no partition yet"
	}
	if c.For != "stopped" && st.Reason != "" {
		return headline(st) // topics that can't be mirrored have no partitions to wait for
	}
	stopped := failedOver(st)
	for _, p := range st.Partitions {
		name := fmt.Sprintf("%s-%d", p.Topic, p.Partition)
		switch {
		case p.Promotion != nil && !stopped: // its topic failed over alone
		case p.Kept && c.For != "stopped":
		case c.For == "stopped" && p.Promotion == nil:
			return fmt.Sprintf("%s is %s", name, p.State)
		case c.For != "stopped" && p.State != meta.MirrorMirroring:
			return strings.TrimSpace(fmt.Sprintf("%s is %s %s", name, p.State, p.Reason))
		case c.For == "caught-up" && p.LagRecords < 0:
			return name + ": the lag is unknown: the source's end offset has not been read yet"
		case c.For == "caught-up" && p.LagRecords > c.MaxLag:
			return fmt.Sprintf("%s is %d records behind", name, p.LagRecords)
		case c.For == "caught-up" && p.PendingDeletion > c.MaxLag:
			return fmt.Sprintf("%s still has %d records that the source has deleted", name, p.PendingDeletion)
		}
	}
	if c.For != "caught-up" || st.Verdict == nil {
		return ""
	}
	if n, blocked := st.Verdict.Blocker(); blocked {
		return fmt.Sprintf("%s: %s", n.Area, n.Detail)
	}
	for _, n := range st.Verdict.Notes {
		if n.Area == verdict.Topics && n.Kind == verdict.Lagging { // they have no partitions to wait for yet
			return fmt.Sprintf("%s: %s", n.Area, n.Detail)
		}
	}
	return ""
}
