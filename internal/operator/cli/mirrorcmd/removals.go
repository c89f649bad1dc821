package mirrorcmd

import (
	"context"
	"fmt"

	"tidemark/internal/core/phrase"
	"tidemark/internal/mirror/status"
	"tidemark/internal/operator/cli/cmdenv"
	"tidemark/internal/operator/console"
)

// removing is a command that lists what it would remove, asks, and removes exactly that.
type removing struct {
	named
	Yes    bool `short:"y" help:"Do not ask for confirmation."`
	DryRun bool `help:"List what would be removed without changing anything."`
}

type removalCall func(*console.Client, context.Context, string, status.RemovalRequest) (status.Removal, error)

func (c removing) remove(ctx context.Context, s cmdenv.Streams, call removalCall, topics []string, warning string) error {
	cl, err := c.Client()
	if err != nil {
		return err
	}
	if err := cmdenv.Askable(s, c.Yes || c.DryRun); err != nil {
		return err
	}
	r, err := call(cl, ctx, c.Name, status.RemovalRequest{Topics: topics, DryRun: c.DryRun || !c.Yes})
	if err != nil {
		return err
	}
	if r.DryRun && !c.DryRun && len(r.Items) > 0 {
		if err := removalTable(r).Write(s.Err, false); err != nil {
			return err
		}
		if err := cmdenv.Confirm(s, false, warning, c.Name); err != nil {
			return err
		}
		if r, err = call(cl, ctx, c.Name, status.RemovalRequest{Topics: topics, Plan: r.Plan}); err != nil {
			return err
		}
	}
	if err := c.Print(s.Out, r, func() cmdenv.Table { return removalTable(r) }); err != nil {
		return err
	}
	for _, line := range r.Message {
		fmt.Fprintln(s.Err, line)
	}
	switch {
	case len(r.Items) == 0:
		fmt.Fprintln(s.Err, "There is nothing to remove.")
	case r.DryRun:
		fmt.Fprintf(s.Err, "%s listed; nothing was changed\n", phrase.Count(len(r.Items), "item"))
	default:
		fmt.Fprintf(s.Err, "done: %s\n", phrase.Count(len(r.Items), "item"))
	}
	return nil
}

func removalTable(r status.Removal) cmdenv.Table {
	out := cmdenv.Table{Columns: []string{"KIND", "NAME", "DETAIL"}}
	for _, item := range r.Items {
		out.Rows = append(out.Rows, []string{item.Kind, item.Name, cmdenv.OrDash(item.Detail)})
	}
	return out
}

type mirrorDropKeptCmd struct {
	removing
	Topic []string `help:"Only this topic, which the source may also have recreated; repeatable. Default: all kept copies."`
}

func (c *mirrorDropKeptCmd) Run(ctx context.Context, s cmdenv.Streams) error {
	return c.remove(ctx, s, (*console.Client).DropKept, c.Topic,
		"This permanently deletes these topics here. The source no longer has their records, and they are not saved in the vault.")
}

type mirrorAcceptRemovalsCmd struct{ removing }

func (c *mirrorAcceptRemovalsCmd) Run(ctx context.Context, s cmdenv.Streams) error {
	return c.remove(ctx, s, (*console.Client).AcceptRemovals, nil,
		"This treats these items as deliberately deleted at the source. Topics become kept copies; everything else is removed here.")
}
