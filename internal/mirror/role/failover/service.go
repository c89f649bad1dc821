package failover

import (
	"context"

	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/role/cutovercopy"
	"tidemark/internal/mirror/role/drain"
	"tidemark/internal/mirror/role/rewind"
	"tidemark/internal/mirror/role/route"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/txn/opentxns"
)

// Deps is all that a failover may use.
type Deps struct {
	Env   *host.Env
	Peers *peer.Router
	// Promoter returns nil for a mirror that does not run on this node.
	Promoter func(mirror string) *Promoter
	// Status reports the topics, or all if none are named, as their leaders see them.
	Status           func(ctx context.Context, mirror string, topics []string) (status.Status, error)
	Routes           *route.Service
	OpenTransactions *opentxns.Service
	Deleted          Deleted
	Drains           *drain.Service
	Rewinds          *rewind.Service
	Cutovers         *cutovercopy.Service
	// TransactionalIDs returns a lookup of those of a mirror's source, which yields "" for an unknown producer.
	TransactionalIDs func(mirror string) func(types.ProducerID) string
}

// Deleted handles the topics that the source has deleted.
type Deleted interface {
	// LeaveOut sets the kept copies aside. One for which that fails is promoted with the other topics.
	LeaveOut(ctx context.Context, mirror string)
	// Findings names the topics that were set aside recently.
	Findings(ctx context.Context, mirror string) []note.Note
	// Advice is a clause that says how to restore those of the topics that were set aside, or is empty.
	Advice(ctx context.Context, mirror string, topics []string) string
}

// Service coordinates failovers across the cluster. Its decisions are stored in the
// mirror's record; each leader's Promoter carries them out.
type Service struct {
	// Demand is told of the writes that wait for a promotion.
	Demand Demand

	env        *host.Env
	peers      *peer.Router
	routes     *route.Service
	deleted    Deleted
	drains     *drain.Service
	rewinds    *rewind.Service
	cutovers   *cutovercopy.Service
	openTxns   *opentxns.Service
	idsOf      func(mirror string) func(types.ProducerID) string
	promoterOf func(mirror string) *Promoter
	statusOf   func(ctx context.Context, mirror string, topics []string) (status.Status, error)
}

// New returns the service and registers its operations with d.Peers.
func New(d Deps) *Service {
	svc := &Service{env: d.Env, peers: d.Peers, routes: d.Routes, openTxns: d.OpenTransactions, promoterOf: d.Promoter, statusOf: d.Status}
	svc.deleted, svc.cutovers = d.Deleted, d.Cutovers
	svc.drains, svc.rewinds = d.Drains, d.Rewinds
	svc.idsOf = d.TransactionalIDs
	d.Peers.Handle(peer.OpPromote, svc.promoteHere)
	d.Peers.Handle(opAwaitUsable, svc.awaitUsableHere)
	d.Peers.Handle(peer.OpTxns, svc.txnsHere)
	d.Peers.Handle(partPoint, svc.pointHere)
	d.Peers.Handle(peer.OpCutSurvey, svc.surveyHere)
	opTxnEvidence.Handle(d.Peers, func(ctx context.Context, h peer.Header, topics []string) (txnEvidence, error) {
		return svc.txnEvidenceHere(ctx, h.Mirror, topics), nil
	})
	d.Peers.Handle(opSuspendFetches, svc.suspendHere(longestSuspension))
	d.Peers.Handle(opResumeFetches, svc.suspendHere(0))
	return svc
}
