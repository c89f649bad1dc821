package failover

import (
	"context"
	"sync"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/status"
)

// Finding the consistent point of a large mirror takes a while. Whatever is copied from a live
// source meanwhile lies above the point, and would have to be truncated before clients can write.
// So the leaders stop fetching first. The point's correctness does not depend on that.

const (
	opSuspendFetches = "suspend-fetches"
	opResumeFetches  = "resume-fetches"

	// longestSuspension resumes mirroring if the node that asked for the suspension dies.
	longestSuspension = 5 * time.Second
	// suspendPatience bounds the wait for a broker that does not respond.
	suspendPatience = 200 * time.Millisecond
)

// orderCutSuspended is orderCut, with fetches suspended if a large mirror fails over whole.
func (svc *Service) orderCutSuspended(ctx context.Context, name string, order status.FailoverOrder, start string, partitions int) (*consistent, error) {
	r := svc.promoterOf(name)
	if r == nil || len(order.Topics) > 0 || partitions <= int(r.link.Settings().PromotionBatch) {
		return svc.orderCut(ctx, name, order, start)
	}
	svc.notifyBrokers(ctx, opSuspendFetches, name) // one that misses it truncates more
	c, err := svc.orderCut(ctx, name, order, start)
	if err != nil {
		svc.notifyBrokers(ctx, opResumeFetches, name) // the suspension also expires
	}
	return c, err
}

// notifyBrokers sends a request whose failure is harmless. It cancels the request after suspendPatience,
// because a timeout would close a connection that other requests share.
func (svc *Service) notifyBrokers(ctx context.Context, op, mirror string) {
	sending, cancel := context.WithCancel(ctx)
	var timer sync.WaitGroup
	clock.Go(ctx, &timer, func() {
		host.Sleep(sending, suspendPatience)
		cancel()
	})
	_, _ = svc.peers.Everywhere(sending, op, peer.Request{Mirror: mirror}, peer.QueryTimeout)
	cancel()
	clock.Join(ctx, &timer)
}

func (svc *Service) suspendHere(d time.Duration) func(context.Context, peer.Request) ([]peer.Outcome, error) {
	return func(_ context.Context, p peer.Request) ([]peer.Outcome, error) {
		if r := svc.promoterOf(p.Mirror); r != nil {
			r.copiers.SuspendFetches(d)
		}
		return nil, nil
	}
}
