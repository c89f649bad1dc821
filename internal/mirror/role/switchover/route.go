package switchover

import (
	"context"
	"errors"
	"fmt"

	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/role/route"
	"tidemark/internal/mirror/status"
	"tidemark/internal/protocol/source"
)

// willCut reports whether the switchover is to cut the source's addresses.
func (s *sides) willCut() bool {
	routes := s.svc.deps.Routes
	return routes.Enabled() && routes.SwitchoverObstacle(s.link.Record()) == ""
}

// checkRoute fails if the clients would be moved to a side that is down.
func (s *sides) checkRoute(ctx context.Context) error {
	if err := s.svc.deps.Routes.CheckTarget(ctx, s.link.Record(), nil); err != nil {
		return fmt.Errorf("mirror %s: cannot switch over: %w: %w", s.name, status.ErrState, err)
	}
	return nil
}

func (s *sides) routePlan() []string {
	switch routes := s.svc.deps.Routes; {
	case s.willCut():
		return []string{"The route hook would first cut the clients' broker addresses, and move them here once this cluster is writable."}
	case routes.Enabled():
		return []string{"The clients' broker addresses would not move: " + routes.SwitchoverObstacle(s.link.Record()) + "."}
	}
	return nil
}

// cutAddresses disconnects the source's clients. It fails with the hook unless the operator has chosen otherwise,
// because the fence would fail the sends of clients that are meant to move.
func (s *sides) cutAddresses(ctx context.Context) (err error) {
	if s.cut, err = s.svc.deps.Routes.CutForSwitchover(ctx, s.name); err != nil {
		return fmt.Errorf("cannot cut the clients' broker addresses: %w", err)
	}
	if isStopped := s.tidemark || s.hasACLFence() || s.noFence; s.cut != nil && !s.isCut() && !isStopped {
		return errors.New("the route hook has not disconnected Kafka's clients: repair it, add --fence-acl, " +
			"or stop the producers yourself and add --no-fence")
	}
	return nil
}

func (s *sides) isCut() bool { return s.cut != nil && s.cut.State == meta.RouteDone }

func (s *sides) cutWarnings() []string {
	if s.cut == nil || s.isCut() {
		return nil
	}
	return []string{status.RouteOf(s.name, s.cut).Message}
}

// checkCut rejects the promotion if the clients have been let back to the source since the cut.
func (s *sides) checkCut(rec *meta.MirrorRecord) error {
	if s.cut != nil && rec.Want != meta.WantStopped && (rec.Route == nil || rec.Route.Sequence != s.cut.Sequence) {
		return &core.Refusal{Reason: core.StaleRequest, Detail: "another request has changed the route of the source's broker addresses"}
	}
	return nil
}

// restoreAddresses ends the cut of a switchover that has failed, and adds the outcome to its error.
func (s *sides) restoreAddresses(ctx context.Context, cause error) error {
	e, ok := s.svc.env.Node.Image().Mirror(s.name)
	if s.cut == nil || !ok || s.checkCut(e.Record) != nil {
		return cause
	}
	for _, warning := range s.cutWarnings() {
		cause = fmt.Errorf("%w. %s", cause, warning)
	}
	if route.AwaitsUnfencing(e.Record) {
		return fmt.Errorf("%w. The clients stay disconnected until then, so that their sends do not fail", cause)
	}
	if moved := s.svc.deps.Routes.Move(ctx, s.name); moved != nil {
		return fmt.Errorf("%w. %s", cause, moved.Message)
	}
	return cause
}

// transactionLister is a source that can list its transactions.
type transactionLister interface {
	Transactions(ctx context.Context, broker types.BrokerID, states ...string) (map[types.ProducerID]string, error)
}

// findStranded lists the transactions that may stay undecided at Kafka after the cut, because the promotion aborts
// none of their records. A transaction that the coordinators do not show may be committed already and must be
// waited for, as must any commit in progress.
func (s *sides) findStranded(ctx context.Context) {
	s.stranded = nil
	lister, ok := s.link.Client.(transactionLister)
	if !ok || !s.isCut() || s.tidemark || s.hasACLFence() { // producers that bypass the cut can commit despite a DENY
		return
	}
	md, err := s.link.Client.Metadata(ctx, []string{})
	if err != nil {
		return
	}
	listed, err := askEach(ctx, md.Brokers, func(b source.Broker) (map[types.ProducerID]string, error) {
		return lister.Transactions(ctx, b.ID, source.TxnOngoing, source.TxnPrepareCommit)
	})
	if err != nil {
		s.svc.env.Logger.Warn("cannot list the source's transactions; waiting for the open ones", "mirror", s.name, "err", err)
		return
	}
	stranded := map[types.ProducerID]bool{}
	for _, states := range listed {
		for id, state := range states {
			if state != source.TxnOngoing {
				return
			}
			stranded[id] = true
		}
	}
	if len(stranded) > 0 && s.abortRepeatable(ctx, stranded) {
		s.stranded = stranded
	}
}

// stillStranded fails if a transaction that is open here may have been decided at Kafka since the
// drain. Its offsets can have been copied before its markers reach the other partitions.
func (s *sides) stillStranded(ctx context.Context, drained map[types.TopicPartition]types.Offset) error {
	if !s.isCut() || s.tidemark {
		return nil
	}
	s.findStranded(ctx)
	if why := s.behind(drained); why != "" {
		return errors.New(why)
	}
	return nil
}

// awaited removes the stranded transactions from a partition's open ones.
func (s *sides) awaited(open []peer.OpenTxn) (left []peer.OpenTxn) {
	if len(open) >= peer.OpenMax {
		return open // the list may be incomplete
	}
	for _, t := range open {
		if !s.stranded[t.Producer] {
			left = append(left, t)
		}
	}
	return left
}

func (s *sides) strandedWords() []string {
	if len(s.stranded) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("%d transactions were open when the addresses were cut, and stay open at the source until their timeout. "+
		"`tidemark mirror transactions %s` lists those that have records here.", len(s.stranded), s.name)}
}
