package asguest

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/takeover"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/kafkareturn/localstate"
)

// opOrders takes a guest's report to the controller, which drives the return.
var opOrders = peer.Operation[forwarded, takeover.Orders]{Name: "return-guest-orders", Timeout: peer.QueryTimeout}

type forwarded struct {
	Report takeover.Report
	// Revision is that of the mirror's record on the node that the guest has asked.
	Revision meta.Revision
}

// Service is a node's part in the returns that have a guest.
type Service struct {
	env            *host.Env
	peers          *peer.Router
	continueCopies ContinueCopies

	mu    sync.Mutex
	desks map[string]*desk // by mirror; guarded by mu
	// floors has, by mirror, what the controller has last said of Kafka's positions; guarded by mu
	floors map[string]floors
}

// ContinueCopies makes the cutover copies of some deleted topics the mirrors of Kafka's.
type ContinueCopies func(ctx context.Context, mirror string, topics []string) error

// New returns the service, and registers its operations.
func New(env *host.Env, peers *peer.Router, continueCopies ContinueCopies) *Service {
	svc := &Service{env: env, peers: peers, continueCopies: continueCopies, desks: map[string]*desk{}, floors: map[string]floors{}}
	opOrders.Handle(peers, func(ctx context.Context, h peer.Header, f forwarded) (takeover.Orders, error) {
		return svc.ordersHere(ctx, h.Mirror, f)
	})
	opEnds.Handle(peers, svc.serveEnds)
	return svc
}

// Orders takes a guest's report, and returns what the mirror's return wants of it. Any node can be asked.
func (svc *Service) Orders(ctx context.Context, mirror string, r takeover.Report) (orders takeover.Orders, err error) {
	image := svc.env.Node.Image()
	e, exists := image.Mirror(mirror)
	if !exists {
		return takeover.Orders{}, fmt.Errorf("%w: %s", status.ErrUnknownMirror, mirror)
	}
	f := forwarded{Report: r, Revision: e.ModRevision}
	if controller := localstate.ControllerOf(image); controller != svc.env.Node.NodeID() {
		orders, err = opOrders.AskOne(ctx, svc.peers, controller, mirror, f)
	} else {
		orders, err = svc.ordersHere(ctx, mirror, f)
	}
	if err != nil {
		err = status.RetriableError{Cause: fmt.Errorf("mirror %s: no orders from the controller: %w: %w", mirror, err, status.ErrState)}
	}
	return orders, err
}

func (svc *Service) ordersHere(ctx context.Context, mirror string, f forwarded) (takeover.Orders, error) {
	image := svc.env.Node.Image()
	e, exists := image.Mirror(mirror)
	if !exists || e.ModRevision < f.Revision || localstate.ControllerOf(image) != svc.env.Node.NodeID() {
		return takeover.Orders{}, errors.New("the controller has changed, or its metadata is behind")
	}
	rec := e.Record.WithFollower()
	ret := rec.Return
	if ret == nil {
		return versioned(takeover.Orders{Leave: true}, f.Report), nil
	}
	d := svc.deskOf(rec)
	d.receive(f.Report, clock.Now(ctx))
	offered, isDismissed := d.standing(ret, f.Report.BrokerEpoch)
	if isDismissed || !needsGuest(ret) {
		return versioned(takeover.Orders{Return: ret.ID, ClusterID: ret.ClusterID, Leave: true}, f.Report), nil
	}
	orders := ordersOf(rec, offered, func(t *meta.ReturnTopic, n int32) *meta.PartitionRecord {
		rec, _ := image.Partition(t.ID, n)
		return rec
	})
	d.addRehearsal(&orders)
	return versioned(orders, f.Report), nil
}

// deskOf returns the desk of a mirror's newest return.
func (svc *Service) deskOf(rec *meta.MirrorRecord) *desk {
	svc.mu.Lock()
	defer svc.mu.Unlock()
	d := svc.desks[rec.Name]
	if d != nil && d.returnID == rec.Return.ID {
		return d
	}
	d = newDesk(rec.Return.ID)
	if rec.Return.Active() { // a request with older metadata must not displace the desk of the next return
		svc.desks[rec.Name] = d
	}
	return d
}
