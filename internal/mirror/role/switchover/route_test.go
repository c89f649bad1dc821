package switchover

import (
	"context"
	"errors"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/status"
	"tidemark/internal/protocol/source"
)

// coordinators is a Kafka with one broker, which lists these transactions.
type coordinators struct {
	*scriptedSource
	states map[types.ProducerID]string
	err    error
}

func (coordinators) Close() {}

func (c coordinators) Metadata(context.Context, []string) (*source.Metadata, error) {
	return &source.Metadata{Brokers: []source.Broker{{ID: 7}}}, nil
}

func (c coordinators) Transactions(context.Context, types.BrokerID, ...string) (map[types.ProducerID]string, error) {
	return c.states, c.err
}

func TestOnlyUndecidedTransactionsAreStranded(t *testing.T) {
	type states = map[types.ProducerID]string
	for name, c := range map[string]struct {
		cut    string
		states states
		err    error
		waits  bool
	}{
		"undecided":                   {meta.RouteDone, states{12: source.TxnOngoing}, nil, false},
		"the cut failed":              {meta.RouteFailed, states{12: source.TxnOngoing}, nil, true},
		"hidden from the user":        {meta.RouteDone, states{13: source.TxnOngoing}, nil, true},
		"committing":                  {meta.RouteDone, states{12: source.TxnPrepareCommit}, nil, true},
		"another one is committing":   {meta.RouteDone, states{12: source.TxnOngoing, 13: source.TxnPrepareCommit}, nil, true},
		"a coordinator does not tell": {meta.RouteDone, nil, errors.New("loading"), true},
	} {
		src, s := newScript(t)
		s.link.Client, s.tidemark, s.cut = coordinators{src, c.states, c.err}, false, &meta.Route{State: c.cut}
		s.findStranded(t.Context())
		if waits := len(s.awaited([]peer.OpenTxn{{Producer: 12}})) > 0; waits != c.waits {
			t.Errorf("%s: the switchover waits: %v", name, waits)
		}
	}
}

func TestATransactionThatIsDecidedAfterTheDrainIsWaitedFor(t *testing.T) {
	src, s := newScript(t)
	tp, states := s.list[0].tp, map[types.ProducerID]string{12: source.TxnOngoing}
	s.link.Client, s.tidemark, s.cut = coordinators{src, states, nil}, false, &meta.Route{State: meta.RouteDone}
	s.svc.peers.Handle(peer.OpEnds, func(context.Context, peer.Request) ([]peer.Outcome, error) {
		return []peer.Outcome{{TopicPartition: tp, Plan: &status.PartitionPlan{LogEnd: 5}, Open: []peer.OpenTxn{{Producer: 12}}}}, nil
	})
	drained := map[types.TopicPartition]types.Offset{tp: 5}
	if err := s.stillStranded(t.Context(), drained); err != nil {
		t.Errorf("an undecided transaction: %v", err)
	}
	s.fence = &meta.SourceFence{}
	if s.stillStranded(t.Context(), drained) == nil {
		t.Error("a transaction is stranded although producers are expected to bypass the cut")
	}
	s.fence, states[12] = nil, source.TxnPrepareCommit
	if s.stillStranded(t.Context(), drained) == nil {
		t.Error("a committing transaction would be aborted")
	}
}
