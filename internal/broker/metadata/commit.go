package metadata

import (
	"cmp"
	"context"
	"errors"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/metastore"
)

// commitPatience bounds all attempts of one transaction.
const commitPatience = 20 * time.Second

// Commit carries out a plan as one transaction and waits until this node's
// image shows it. After a refusal or an unknown outcome it waits until the image
// shows what there is now: whoever plans anew sees it (R8).
func (s *Session) Commit(ctx context.Context, plan meta.Plan) (meta.Revision, error) {
	if err := s.view.failed(); err != nil {
		return 0, err
	}
	ctx, cancel := clock.WithTimeout(ctx, commitPatience)
	defer cancel()
	from := time.Now()
	rev, err := metastore.Commit(ctx, s.o.Store, plan)
	s.o.Metrics.Meta.TxnSeconds.Observe(time.Since(from).Seconds())
	switch {
	case err == nil:
		return rev, s.view.await(ctx, rev)
	case errors.Is(err, metastore.ErrRefused):
		s.o.Metrics.Meta.Refused.Inc()
	case errors.Is(err, metastore.ErrUnknownOutcome):
		s.o.Metrics.Meta.Unknown.Inc()
	default:
		return 0, err
	}
	_, now, readErr := s.o.Store.Get(ctx, s.Image().Keys().Cluster())
	if readErr != nil {
		return 0, errors.Join(err, readErr)
	}
	return 0, errors.Join(err, s.view.await(ctx, now))
}

// tryWritePause lets an election end before TryWrite's next attempt.
const tryWritePause = 500 * time.Millisecond

// TryWrite returns nil once the store has accepted a transaction and the image has caught up. The comparison never
// holds, so nothing changes, but etcd checks its quota and the permissions and replicates the transaction.
func (s *Session) TryWrite(ctx context.Context) error {
	key := s.Image().Keys().Cluster()
	txn := metastore.Txn{If: []meta.Compare{meta.Absent(key), meta.Exists(key)}, Then: []meta.Op{meta.Put(key, []byte("{}"))}}
	var first error
	for range 4 {
		result, err := s.o.Store.Txn(ctx, txn)
		if err == nil {
			return s.view.await(ctx, result.Revision)
		}
		first = cmp.Or(first, err)
		if clock.Sleep(ctx, tryWritePause) != nil {
			break
		}
	}
	return first
}

// Me is this node as the writer of plans.
func (s *Session) Me() control.Me {
	e, ok := s.BrokerEpoch()
	if !ok {
		e = types.NoBrokerEpoch
	}
	return control.Me{ID: s.o.Self.NodeID, Epoch: e}
}

// Limits bound the transactions of this node's store.
func (s *Session) Limits() control.Limits { return control.Limits{Ops: s.o.Store.MaxTxnOps()} }

// CommitTries is how often a plan is made anew after a refusal.
const CommitTries = 10

// Plan makes a plan from the newest image and commits it; after a refusal it is
// made anew from what the image then shows.
func (s *Session) Plan(ctx context.Context, make func(*meta.Image) ([]meta.Plan, error)) error {
	for try := 0; ; try++ {
		plans, err := make(s.Image())
		if err != nil {
			return err
		}
		err = s.CommitAll(ctx, plans)
		if err == nil || !errors.Is(err, metastore.ErrRefused) || try == CommitTries {
			return err
		}
	}
}

// CommitAll carries out plans in order.
func (s *Session) CommitAll(ctx context.Context, plans []meta.Plan) error {
	for _, p := range plans {
		if _, err := s.Commit(ctx, p); err != nil {
			return err
		}
	}
	return nil
}
