package drill

import (
	"context"
	"sync"

	"tidemark/internal/mirror/follow/copier"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/status"
)

// Deps is all that a drill may use.
type Deps struct {
	Env   *host.Env
	Peers *peer.Router
	// Copiers returns nil for a mirror that does not run on this node.
	Copiers func(mirror string) *copier.Set
	// Status reports a mirror as its leaders see it.
	Status func(ctx context.Context, mirror string) (status.Status, error)
}

// Service creates, lists and deletes drills.
type Service struct {
	env       *host.Env
	peers     *peer.Router
	copiersOf func(mirror string) *copier.Set
	statusOf  func(ctx context.Context, mirror string) (status.Status, error)

	// drilling is held while this node creates a drill.
	drilling sync.Mutex
}

// New returns the service and registers its operations with d.Peers.
func New(d Deps) *Service {
	svc := &Service{env: d.Env, peers: d.Peers, copiersOf: d.Copiers, statusOf: d.Status}
	for _, operation := range []string{
		partDrillRehearse, partDrillRoll, partDrillPoint, partDrillFork, partDrillServe, partDrillOffsets, partDrillProve, partDrillLook,
	} {
		d.Peers.Handle(operation, func(ctx context.Context, p peer.Request) ([]peer.Outcome, error) {
			return svc.drillHere(ctx, operation, p)
		})
	}
	return svc
}
