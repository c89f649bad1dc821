package failback

import (
	"context"
	"sync/atomic"

	"tidemark/internal/mirror/follow/copier"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/status"
)

// Deps is all that a failback may use.
type Deps struct {
	Env        *host.Env
	Peers      *peer.Router
	Promotions *copier.Promotions
	// Copiers returns nil for a mirror that does not run on this node.
	Copiers func(mirror string) *copier.Set
	// Preview computes the plan that a failback is checked against.
	Preview func(ctx context.Context, mirror string, r status.PreviewRequest) (status.Preview, error)
}

// Service starts and abandons failbacks.
type Service struct {
	env        *host.Env
	peers      *peer.Router
	promotions *copier.Promotions
	copiersOf  func(mirror string) *copier.Set
	preview    func(ctx context.Context, mirror string, r status.PreviewRequest) (status.Preview, error)

	// starting counts the requests that are starting partitions led here.
	starting atomic.Int32
	// stepwise counts those of them that block writes in more than one step.
	stepwise atomic.Int32
}

// New returns the service and registers its operations with d.Peers.
func New(d Deps) *Service {
	svc := &Service{env: d.Env, peers: d.Peers, promotions: d.Promotions, copiersOf: d.Copiers, preview: d.Preview}
	d.Peers.Handle(peer.OpStart, svc.startHere)
	d.Peers.Handle(peer.OpAbandon, svc.abandonHere)
	opRaiseOffsets.Handle(d.Peers, svc.raiseOffsetsHere)
	return svc
}
