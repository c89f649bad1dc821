package tasks

import (
	"context"

	"tidemark/internal/broker/coordinator/transactions"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/standby/adoption"
	"tidemark/internal/core/transaction"
)

// transactorsHere runs the task Transactors. It lists the transactional ids that this node coordinates and that have been used
// since t.Since, except the ids of two-phase producers. Those that only look like Flink's are listed apart.
func transactorsHere(ctx context.Context, coordinator *transactions.Coordinator, t *Task) (ids, likeFlinks []string, err error) {
	policy, err := t.TwoPhase.Compile()
	if err != nil {
		return nil, nil, err
	}
	all, code := coordinator.List(ctx, transaction.Filter{OpenFor: -1})
	if code != errcode.None {
		return nil, nil, code
	}
	for _, l := range all {
		reason := policy.ByUse(l.ID, l.Reused)
		if reason == adoption.Named {
			continue
		}
		described, code := coordinator.Describe(ctx, l.ID)
		switch {
		case code == errcode.TransactionalIDNotFound: // it has just expired
		case code != errcode.None:
			return nil, nil, code
		case described.UpdatedAt < t.Since:
		case reason == adoption.Flink:
			likeFlinks = append(likeFlinks, l.ID)
		default:
			ids = append(ids, l.ID)
		}
	}
	return ids, likeFlinks, nil
}
