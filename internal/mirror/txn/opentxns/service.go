// Package opentxns handles the transactions that are open in a mirror's logs at a promotion (R37). It
// chooses those to keep, passes them to this cluster's coordinators, and lists the kept and the
// aborted ones for the operator. core/standby/adoption decides.
package opentxns

import (
	"context"
	"log/slog"

	"tidemark/internal/broker/coordinator/transactions"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/transaction"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/txn/adopter"
	"tidemark/internal/protocol/wire"
)

// Node is the broker that the service runs on.
type Node interface {
	Image() *meta.Image
	Now() types.Millis
}

// Coordinator is this node's transaction coordinator.
type Coordinator interface {
	FindCoordinator(ctx context.Context, id string) (types.BrokerID, error)
	List(ctx context.Context, f transaction.Filter) ([]transaction.Listing, errcode.Code)
	Describe(ctx context.Context, id string) (transaction.Metadata, errcode.Code)
	Keep(ctx context.Context, ev transaction.Keep) errcode.Code
	WriteMarker(ctx context.Context, m transactions.Marker, tp types.TopicPartition) wire.ErrCode
}

// Deps is all that the service uses.
type Deps struct {
	Node        Node
	Coordinator Coordinator
	Producers   *adopter.Service // knows the producers of the mirrors' sources
	Peers       *peer.Router
	LedHere     func(*meta.Image, func(*meta.Topic, *meta.Partition) bool) []host.LedPartition
	Emit        func(status.Event)
	Logger      *slog.Logger
	// Start runs a goroutine that the node waits for once Ctx has ended.
	Start func(func())
	Ctx   context.Context
}

// Service is one node's.
type Service struct {
	d       Deps
	passing host.Duty
}

// New returns the service and registers its operations with d.Peers.
func New(d Deps) *Service {
	s := &Service{d: d}
	d.Peers.Handle(opKeep, s.keepHere)
	d.Peers.Handle(opReexamine, s.reexamineHere)
	d.Peers.Handle(opList, s.listHere)
	d.Peers.Handle(opTwoPhase, s.twoPhaseHere)
	d.Peers.Handle(opOpenTwoPhase, s.openTwoPhaseHere)
	return s
}
