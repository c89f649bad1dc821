package mirrorcmd

import (
	"cmp"
	"context"
	"errors"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/status"
	"tidemark/internal/operator/cli/cmdenv"
)

type mirrorRouteCmd struct {
	named
	To     string `help:"source or standby. Default: the cluster that is the primary." placeholder:"SIDE"`
	DryRun bool   `help:"Show where the addresses would move, without running the hook."`
	Yes    bool   `short:"y" help:"Do not ask for confirmation."`
}

func (c *mirrorRouteCmd) Run(ctx context.Context, s cmdenv.Streams) error {
	cl, err := c.Client()
	if err = cmp.Or(err, cmdenv.Askable(s, c.Yes || c.DryRun)); err != nil {
		return err
	}
	route, err := cl.Route(ctx, c.Name, status.RouteRequest{To: c.To, DryRun: true})
	if err == nil && !c.DryRun {
		if err = cmdenv.Confirm(s, c.Yes, route.Message, c.Name); err == nil {
			route, err = cl.Route(ctx, c.Name, status.RouteRequest{To: c.To})
		}
	}
	if err != nil {
		return err
	}
	if err := c.Print(s.Out, route, func() cmdenv.Table { return cmdenv.Table{Columns: []string{route.Message}} }); err != nil {
		return err
	}
	if !c.DryRun && route.State != meta.RouteDone {
		return errors.New("the addresses may not have moved")
	}
	return nil
}
