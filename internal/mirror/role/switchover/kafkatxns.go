package switchover

import (
	"cmp"
	"context"
	"slices"

	"tidemark/internal/core/standby/adoption"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/role/sourcefence"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/txn/opentxns"
	"tidemark/internal/protocol/source"
)

// abortRepeatable removes from ongoing the transactions whose records the promotion would abort, so that the switchover
// waits for their markers. No fence at Kafka stops a commit, and a producer can bypass the cut. It has Kafka abort
// those that their producers repeat, and returns false if it cannot list them all.
func (s *sides) abortRepeatable(ctx context.Context, ongoing map[types.ProducerID]bool) bool {
	list, err := s.svc.deps.OpenTransactions.List(ctx, opentxns.Scope{Mirror: s.name})
	if err != nil || len(list.Incomplete) > 0 {
		return false
	}
	repeatable := map[types.ProducerID]bool{}
	for _, t := range list.Transactions {
		if ongoing[t.ProducerID] && (isRepeatable(t) || adoption.Reason(t.Reason) == adoption.Excluded) {
			repeatable[t.ProducerID] = true
		}
		if t.State != status.TransactionKeep {
			delete(ongoing, t.ProducerID)
		}
	}
	if len(repeatable) > 0 {
		s.abortErr = s.abortAtKafka(ctx, repeatable)
	}
	return true
}

func (s *sides) abortAtKafka(ctx context.Context, producers map[types.ProducerID]bool) error {
	var props map[string]string
	if s.fence != nil {
		props = s.fence.ClientConfig
	}
	kafka, err := sourcefence.Dial(s.svc.env, s.link.Record(), props)
	if err != nil {
		return err
	}
	defer kafka.Close()
	md, err := kafka.Metadata(ctx, []string{})
	if err != nil {
		return err
	}
	described, err := askEach(ctx, md.Brokers, func(b source.Broker) ([]*source.Transactor, error) {
		return kafka.OpenTransactions(ctx, b.ID)
	})
	if err != nil {
		return err
	}
	open := slices.DeleteFunc(slices.Concat(described...), func(t *source.Transactor) bool { return !producers[t.ID] })
	failures := make([]error, len(open)) // one denied id must not hold up the others
	err = source.Overlap(ctx, len(open), source.RequestsAtOnce, func(i int) error {
		failures[i] = kafka.AbortTransactor(ctx, open[i])
		if failures[i] == nil { // the response is the same if its producer has just committed it
			_ = kafka.DescribeTransactor(ctx, open[i]) // the outcome then stays unknown
		}
		return nil
	})
	for i, t := range open {
		switch {
		case failures[i] != nil:
			err = cmp.Or(err, failures[i])
		case t.IsAborted():
			s.aborted = append(s.aborted, t.Name)
		case !t.IsCommitted():
			s.aborted = append(s.aborted, t.Name+" (unless its producer has just committed it)")
		}
	}
	return err
}
