package failover

import (
	"context"
	"slices"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/status"
)

// A failover may begin while its node is starting. It then takes the ends of the quiet logs from their summaries,
// and lets applications in before those logs have leaders.

// overtakeStart has a failover go before the rest of the node's start, until resume is called.
// A failover of selected topics waits for the start instead.
func (svc *Service) overtakeStart(ctx context.Context, name string, o status.FailoverOrder) (resume func(), err error) {
	if !svc.env.HasBacklog() {
		return func() {}, nil
	}
	if err := svc.mayFailOver(name, o); err != nil {
		return nil, err
	}
	if len(o.Topics) > 0 {
		if _, err := clock.WaitAny(ctx, clock.Forever, svc.env.LogsOpened, svc.env.Ctx.Done()); err != nil {
			return nil, err
		}
		if err := svc.env.Ctx.Err(); err != nil {
			return nil, err
		}
	}
	svc.env.Backlog.Suspend()
	host.AwaitRun(ctx, svc.promoterOf, name) // a later step reports a mirror that does not run
	return svc.env.Backlog.Resume, nil
}

// answeredHere is LedHere, and on a starting node also the partitions whose election is still to come.
func (svc *Service) answeredHere(fits func(*meta.Topic, *meta.Partition) bool) []host.LedPartition {
	starting, image := svc.env.HasBacklog(), svc.env.Node.Image()
	if !starting {
		return svc.env.LedHere(image, fits)
	}
	var list []host.LedPartition
	for t := range image.TopicsByName() {
		for p := range image.PartitionsOf(t.ID) {
			if p.Record == nil || !fits(t, p) || p.Record.Leader != svc.env.Node.NodeID() {
				continue
			}
			if part, held := svc.env.Node.Partition(p.ID.Topic, p.ID.Number); held {
				list = append(list, host.LedPartition{ID: p.ID, Name: part.Name(), Partition: part})
			}
		}
	}
	return list
}

// awaitLeaders waits for the elections of a starting node if any of the partitions may need them.
func (pr *Promoter) awaitLeaders(ctx context.Context, todo []promoting) error {
	isUnopened := func(p promoting) bool {
		_, unopened := pr.link.Unopened(p.id)
		return unopened
	}
	if !pr.link.HasBacklog() || !slices.ContainsFunc(todo, isUnopened) {
		return nil
	}
	return pr.link.Backlog.AwaitLeaders(ctx)
}
