package mirrorcmd

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"tidemark/internal/core/phrase"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
	"tidemark/internal/operator/cli/cmdenv"
)

type mirrorClientsCmd struct {
	named
	Window time.Duration `help:"Count a client as active if it used the source this long before the source was last seen." default:"15m"`
}

func (c *mirrorClientsCmd) Run(ctx context.Context, s cmdenv.Streams) error {
	if c.Window < time.Millisecond {
		return fmt.Errorf("%w: --window must be positive", cmdenv.ErrUsage)
	}
	cl, err := c.Client()
	if err != nil {
		return err
	}
	a, err := cl.Arrivals(ctx, c.Name, c.Window)
	if err != nil {
		return err
	}
	var more []cmdenv.Table
	err = c.Print(s.Out, a, func() cmdenv.Table {
		more = []cmdenv.Table{connectedTable(a), sourceWritesTable(a)}
		return arrivalsTable(a)
	})
	for _, t := range more {
		if len(t.Rows) > 0 {
			fmt.Fprintln(s.Out)
			err = cmp.Or(err, t.Write(s.Out, false))
		}
	}
	printLines(s, "INCOMPLETE: ", a.Incomplete...)
	printLines(s, "", a.Message...)
	return err
}

func timeOrDash(at types.Millis) string {
	if at <= 0 {
		return "-"
	}
	return cmdenv.MillisText(int64(at))
}

func arrivalsTable(a status.Arrivals) cmdenv.Table {
	t := cmdenv.Table{Columns: []string{"KIND", "NAME", "STATE", "LAST-AT-SOURCE", "LAST-HERE", "TOPICS"}}
	for _, g := range a.Groups {
		t.Rows = append(t.Rows, []string{"group", g.Group, g.State, timeOrDash(g.SourceAt), timeOrDash(g.HereAt), "-"})
	}
	for _, p := range a.Producers {
		name := cmp.Or(p.TransactionalID, fmt.Sprint("id ", p.ProducerID))
		t.Rows = append(t.Rows, []string{"producer", name, p.State, timeOrDash(p.SourceAt), timeOrDash(p.HereAt), phrase.Names(p.Topics)})
	}
	return t
}

func connectedTable(a status.Arrivals) cmdenv.Table {
	t := cmdenv.Table{Columns: []string{"CONNECTED-HERE", "HOST", "SOFTWARE", "PRODUCED", "FETCHED"}}
	for _, c := range a.Connected {
		t.Rows = append(t.Rows, []string{cmdenv.OrDash(c.ClientID), c.Host, cmdenv.OrDash(c.Software), timeOrDash(c.ProducedAt), timeOrDash(c.FetchedAt)})
	}
	return t
}

func sourceWritesTable(a status.Arrivals) cmdenv.Table {
	t := cmdenv.Table{Columns: []string{"WRITTEN-AT-SOURCE", "OFFSETS", "LAST-WRITE", "WITHOUT-PRODUCER-ID"}}
	for _, w := range a.SourceWrites {
		t.Rows = append(t.Rows, []string{w.Topic, fmt.Sprint(w.Offsets), timeOrDash(w.LastAt), fmt.Sprint(w.Anonymous)})
	}
	return t
}

type mirrorFenceCmd struct {
	named
	adminFlag
	DryRun bool `help:"Show the fence without setting it."`
	Yes    bool `short:"y" help:"Do not ask for confirmation."`
}

func (c *mirrorFenceCmd) Run(ctx context.Context, s cmdenv.Streams) error {
	props, invalid := c.adminProperties()
	cl, err := c.Client()
	if err = cmp.Or(invalid, err, cmdenv.Askable(s, c.Yes || c.DryRun)); err != nil {
		return err
	}
	done, err := cl.Fence(ctx, c.Name, status.FenceRequest{AdminConfig: props, DryRun: true})
	if err == nil && !c.DryRun {
		if err = cmdenv.Confirm(s, c.Yes, cmdenv.Escape(strings.Join(done.Message, " ")), c.Name); err == nil {
			done, err = cl.Fence(ctx, c.Name, status.FenceRequest{AdminConfig: props})
		}
	}
	if err != nil {
		return err
	}
	return c.Print(s.Out, done, func() cmdenv.Table { return cmdenv.Table{Columns: []string{strings.Join(done.Message, " ")}} })
}
