package mirrorcmd

import (
	"cmp"
	"context"
	"strings"

	"tidemark/internal/mirror/status"
	"tidemark/internal/operator/cli/cmdenv"
)

type mirrorUnfenceCmd struct {
	named
	adminFlag
	DryRun bool `help:"List the fenced topics without changing them."`
	Yes    bool `short:"y" help:"Do not ask for confirmation."`
}

func (c *mirrorUnfenceCmd) Run(ctx context.Context, s cmdenv.Streams) error {
	props, invalid := c.adminProperties()
	cl, err := c.Client()
	if err = cmp.Or(invalid, err, cmdenv.Askable(s, c.Yes || c.DryRun)); err != nil {
		return err
	}
	done, err := cl.Unfence(ctx, c.Name, status.UnfenceRequest{DryRun: true})
	if err == nil && !c.DryRun {
		warning := strings.Join(done.Message, " ") + " If they are writable here, there will be two primaries."
		if err = cmdenv.Confirm(s, c.Yes, warning, c.Name); err == nil {
			done, err = cl.Unfence(ctx, c.Name, status.UnfenceRequest{AdminConfig: props})
		}
	}
	if err != nil {
		return err
	}
	return c.Print(s.Out, done, func() cmdenv.Table { return cmdenv.Table{Columns: []string{strings.Join(done.Message, " ")}} })
}
