package opentxns

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"tidemark/internal/core/errcode"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/adoption"
	"tidemark/internal/core/transaction"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/status"
)

const (
	opTwoPhase     = "two-phase-ids"
	opOpenTwoPhase = "open-two-phase"
)

// TwoPhaseIDs lists this cluster's transactional ids that a mirror's policy takes for those of two-phase
// producers. Flink's are given as one pattern for each sink. An error comes with the ids of the other brokers.
func TwoPhaseIDs(ctx context.Context, peers *peer.Router, mirror string) (ids []string, err error) {
	outcomes, err := peers.Everywhere(ctx, opTwoPhase, peer.Request{Mirror: mirror}, peer.QueryTimeout)
	for _, o := range outcomes {
		for _, t := range o.Transactions {
			ids = append(ids, t.TransactionalID)
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids), err
}

func (s *Service) twoPhaseHere(ctx context.Context, req peer.Request) ([]peer.Outcome, error) {
	mirror, ok := s.d.Node.Image().Mirror(req.Mirror)
	if !ok {
		return nil, fmt.Errorf("%w: %s", status.ErrUnknownMirror, req.Mirror)
	}
	all, code := s.d.Coordinator.List(ctx, transaction.Filter{OpenFor: -1})
	if code != errcode.None {
		return nil, code
	}
	policy := s.d.Producers.Policy(mirror.Record)
	var found []status.OpenTransaction
	for _, l := range all {
		reason, id := policy.ByUse(l.ID, l.Reused), l.ID
		if reason == adoption.Flink {
			parts := strings.Split(id, "-")
			id = strings.Join(parts[:len(parts)-2], "-") + "-*"
		}
		if n := len(found); reason.Keeps() && (n == 0 || found[n-1].TransactionalID != id) {
			found = append(found, status.OpenTransaction{TransactionalID: id})
		}
	}
	return []peer.Outcome{{Transactions: found}}, nil
}

// OpenTwoPhase returns the two-phase producers with an open transaction in some topics, as far as brokers respond.
func OpenTwoPhase(ctx context.Context, peers *peer.Router, mirror string, topics []string) map[types.ProducerID]string {
	outcomes, _ := peers.Everywhere(ctx, opOpenTwoPhase, peer.Request{Mirror: mirror, Topics: topics}, peer.QueryTimeout)
	open := map[types.ProducerID]string{}
	for _, o := range outcomes {
		if o.Settled != nil {
			maps.Copy(open, o.Settled.Spared)
		}
	}
	return open
}

func (s *Service) openTwoPhaseHere(ctx context.Context, req peer.Request) ([]peer.Outcome, error) {
	mirror, ok := s.d.Node.Image().Mirror(req.Mirror)
	if !ok {
		return nil, fmt.Errorf("%w: %s", status.ErrUnknownMirror, req.Mirror)
	}
	ongoing, code := s.d.Coordinator.List(ctx, transaction.Filter{States: []transaction.State{transaction.Ongoing}, OpenFor: -1})
	if code != errcode.None {
		return nil, code
	}
	policy, open := s.d.Producers.Policy(mirror.Record), map[types.ProducerID]string{}
	isSelected := func(tp types.TopicPartition) bool { return slices.Contains(req.Topics, tp.Topic) }
	for _, l := range ongoing {
		if !policy.ByUse(l.ID, l.Reused).Keeps() {
			continue
		}
		m, code := s.d.Coordinator.Describe(ctx, l.ID)
		if code == errcode.None && !m.HasOffsets() && slices.ContainsFunc(m.Partitions, isSelected) {
			open[l.ProducerID] = l.ID
		}
	}
	return []peer.Outcome{{Settled: &peer.Settled{Spared: open}}}, nil
}

// SparedReason says why an operation waits for transactions that it would otherwise abort.
func SparedReason(spared map[types.ProducerID]string) string {
	return fmt.Sprintf("the open transactions of %s are not aborted, because a two-phase producer cannot repeat them; "+
		"stop the Flink job with a savepoint, or list the ids of other producers in mirror.transaction.abort.ids", phrase.Names(slices.Sorted(maps.Values(spared))))
}
