package failover

import (
	"context"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/mirror/role/drain"
	"tidemark/internal/mirror/status"
)

// drainSource copies what the reachable part of the source has committed. With a route hook it first disconnects the
// clients, so it fails if the failover that follows would be rejected.
func (svc *Service) drainSource(ctx context.Context, name string, o status.FailoverOrder) ([]note.Note, error) {
	e, exists := svc.env.Node.Image().Mirror(name)
	if !exists || e.Record.Want != meta.WantRunning {
		return nil, nil
	}
	partitions := len(svc.env.UnpromotedOf(name, o.Topics))
	if begun, _ := svc.underWay(name, o.Topics); partitions == 0 || begun != nil && o.Consistent {
		return nil, nil
	}
	attempt := svc.drains.Probe(ctx, name)
	if attempt == nil {
		return nil, nil
	}
	order := drain.Order{Topics: o.Topics, Partitions: partitions, Consistent: o.Consistent}
	if len(o.Topics) == 0 && svc.routes.CutsAtFailover(e.Record) {
		order.Rehearse = func(ctx context.Context) error { return svc.rehearse(ctx, name, o) }
		order.Disconnect = func(ctx context.Context) bool { return svc.routes.CutForFailover(ctx, name) }
	}
	return attempt.Run(ctx, order)
}

// rehearse fails if the failover would be rejected now.
func (svc *Service) rehearse(ctx context.Context, name string, o status.FailoverOrder) error {
	if !o.Consistent {
		return svc.rewinds.Check(ctx, rewindScope(name, o))
	}
	return afterElections(ctx, func() error {
		c, err := svc.findCut(ctx, name, o.Topics)
		if err != nil {
			return err
		}
		if err := c.mayBegin(name, o.Plan); err != nil {
			return err
		}
		return svc.rewinds.Check(ctx, c.rewindScope(name, o))
	})
}
