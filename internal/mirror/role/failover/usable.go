package failover

import (
	"context"
	"fmt"
	"sync"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
)

// opAwaitUsable returns once applications can work with the partitions that a broker leads.
const opAwaitUsable = "await-usable"

const usablePoll = 10 * time.Millisecond

// promoteAndAnnounce is promoteEverywhere. It calls usable, which may be nil, if a mirror is large
// enough to be promoted in batches and every broker gets ready for applications before the end.
func (svc *Service) promoteAndAnnounce(ctx context.Context, p peer.Request, usable func()) (faults map[types.TopicPartition]string, err error) {
	r, before := host.AwaitRun(ctx, svc.promoterOf, p.Mirror), svc.env.Node.Image()
	if usable == nil || r == nil || len(p.Topics) > 0 || len(svc.env.UnpromotedOf(p.Mirror, nil)) <= int(r.link.Settings().PromotionBatch) {
		return svc.promoteEverywhere(ctx, p)
	}
	running, ended := context.WithCancel(ctx)
	defer ended()
	var work sync.WaitGroup
	clock.Go(ctx, &work, func() {
		defer ended()
		faults, err = svc.promoteEverywhere(ctx, p)
	})
	_, notReady := svc.peers.Everywhere(running, opAwaitUsable, peer.Request{Mirror: p.Mirror, StartID: p.StartID}, peer.OperationTimeout)
	if notReady == nil && sameLeaders(before, svc.env.Node.Image(), p.Mirror) {
		usable()
	}
	clock.Join(ctx, &work)
	return faults, err
}

// sameLeaders reports whether each partition that is still mirrored has the leader that it had
// before. Another one has not lowered the groups' offsets to its own log end yet.
func sameLeaders(before, now *meta.Image, mirror string) bool {
	for p := range now.Partitions() {
		if p.Record == nil || !p.Record.IsMirror() || p.Record.Mirror.Name != mirror {
			continue
		}
		old, _ := before.Partition(p.ID.Topic, p.ID.Number)
		if old == nil || old.Leader == types.NoBroker || old.Leader != p.Record.Leader ||
			old.LeaderBrokerEpoch != p.Record.LeaderBrokerEpoch {
			return false
		}
	}
	return true
}

func (svc *Service) awaitUsableHere(ctx context.Context, p peer.Request) ([]peer.Outcome, error) {
	ctx, cancel := clock.WithTimeout(ctx, host.ForSize(svc.env.Node.Image(), failoverPatience))
	defer cancel()
	for {
		if r := svc.promoterOf(p.Mirror); r != nil && r.isUsable(p.StartID) {
			return nil, nil
		}
		if !host.Sleep(ctx, usablePoll) {
			return nil, fmt.Errorf("mirror %s is not ready for applications on this node: %w", p.Mirror, ctx.Err())
		}
	}
}

func (pr *Promoter) isUsable(start string) bool {
	usable := pr.usable.Load()
	return usable != nil && *usable == start
}
