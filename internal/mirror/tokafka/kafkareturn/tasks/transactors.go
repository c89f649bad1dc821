package tasks

import (
	"context"

	"tidemark/internal/broker/coordinator/transactions"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/standby/adoption"
	"tidemark/internal/core/transaction"
	"tidemark/internal/core/types"
)

// transactorsHere runs the task Transactors. It lists the transactional ids that this node coordinates and that have been used
// since t.Since, except those of two-phase producers. An id like Flink's is one of those only until an instance starts here.
func transactorsHere(ctx context.Context, coordinator *transactions.Coordinator, t *Task) (ids []string, err error) {
	policy, err := t.TwoPhase.Compile()
	if err != nil {
		return nil, err
	}
	all, code := coordinator.List(ctx, transaction.Filter{OpenFor: -1})
	if code != errcode.None {
		return nil, code
	}
	for _, l := range all {
		reason := policy.ByUse(l.ID, l.Reused)
		if reason == adoption.Named {
			continue
		}
		described, code := coordinator.Describe(ctx, l.ID)
		isKafkasInstance := described.Origin.Generation != "" && described.Origin.ProducerID != types.NoProducer
		switch {
		case code == errcode.TransactionalIDNotFound: // it has just expired
		case code != errcode.None:
			return nil, code
		case described.UpdatedAt < t.Since:
		case reason == adoption.Flink && isKafkasInstance: // its job may still have to commit at Kafka
		default:
			ids = append(ids, l.ID)
		}
	}
	return ids, nil
}
