package switchover

import (
	"context"
	"sync"

	"tidemark/internal/core/types"
	"tidemark/internal/mirror/follow/groupsync"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/role/route"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/txn/opentxns"
)

// Deps is all that a switchover may use.
type Deps struct {
	Env   *host.Env
	Peers *peer.Router
	// Running returns nils for a mirror that does not run on this node.
	Running func(mirror string) (*host.Link, *groupsync.Syncer)
	// Status reports a mirror as this node sees it.
	Status func(ctx context.Context, mirror string) (status.Status, error)
	// Promote promotes the drained partitions. It calls usable if applications can work before it has finished.
	Promote func(ctx context.Context, p peer.Request, usable func()) (status.Status, error)
	// Create and Reverse set up the reverse mirror when this cluster is the old source.
	Create  func(ctx context.Context, spec mirrorconfig.Spec) error
	Reverse func(ctx context.Context, mirror string, topics []string) error
	// Ended is called when this node stops working on a switchover, which may leave a rollback due.
	Ended            func()
	Routes           *route.Service
	OpenTransactions *opentxns.Service
	// WriteAbortMarker appends to a partition that this node leads.
	WriteAbortMarker func(ctx context.Context, producer types.ProducerID, tp types.TopicPartition) error
}

// Service runs both sides of a switchover: the standby's and the source's.
type Service struct {
	env   *host.Env
	peers *peer.Router
	deps  Deps

	mu        sync.Mutex
	switching map[string]int // switchovers in progress on this node, by mirror; guarded by mu
}

// New returns the service and registers its operations with d.Peers.
func New(d Deps) *Service {
	svc := &Service{env: d.Env, peers: d.Peers, deps: d, switching: map[string]int{}}
	d.Peers.Handle(peer.OpReopen, svc.reopenHere)
	d.Peers.Handle(opWriteMarkers, svc.writeMarkersHere)
	d.Peers.Handle(peer.OpSettle, svc.settleHere)
	return svc
}

// IsSourceOperation reports whether an operation comes from another cluster's mirror, and so is for ServeSource.
func IsSourceOperation(operation string) bool {
	switch operation {
	case askFence, askFenceQuiet, askReopen, askTakeBack, askReverse, askReverseLook, askSettle, askComplete:
		return true
	}
	return false
}
