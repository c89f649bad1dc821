//go:build kafka

package sweep

import (
	"context"
	"errors"
	"fmt"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/status"
)

// operation is a return or a restore, as its operator handles it.
type operation struct {
	preview func() (plan string, blockers []string, err error)
	start   func(ctx context.Context, plan string) (status.ReturnStatus, error)
	service func() service
}

type service interface {
	Status(ctx context.Context, mirror string) (status.ReturnStatus, error)
	Abort(ctx context.Context, mirror string, q status.ReturnAbort) (status.ReturnStatus, error)
}

func (r *run) returning(q status.ReturnRequest) operation {
	q.Renumber = r.renumbered
	q = r.inWay(q)
	return operation{
		preview: func() (string, []string, error) {
			plan, err := r.node.Mirrors().Returns().Preview(r.ctx, mirror, q)
			return plan.Plan, plan.Blockers, err
		},
		start: func(ctx context.Context, plan string) (status.ReturnStatus, error) {
			confirmed := q
			confirmed.Plan = plan
			return r.node.Mirrors().Returns().Start(ctx, mirror, confirmed)
		},
		service: func() service { return r.node.Mirrors().Returns() },
	}
}

// returningAgain is the return that follows an aborted one. It rebuilds the topic if Kafka has one that it cannot continue.
func (r *run) returningAgain() operation {
	op := r.returning(status.ReturnRequest{KeepBrokerSettings: true, NoDeliver: true})
	if _, blockers, err := op.preview(); err == nil && len(blockers) == 0 {
		return op
	}
	return r.returning(status.ReturnRequest{Rebuild: r.seeded, KeepBrokerSettings: true, NoDeliver: true})
}

func (r *run) restoring(q status.SourceRestoreRequest) operation {
	q.Renumber = r.renumbered
	return operation{
		preview: func() (string, []string, error) {
			plan, err := r.node.Mirrors().Returns().ToSource().Preview(r.ctx, mirror, q)
			return plan.Plan, plan.Blockers, err
		},
		start: func(ctx context.Context, plan string) (status.ReturnStatus, error) {
			confirmed := q
			confirmed.Plan = plan
			return r.node.Mirrors().Returns().ToSource().Start(ctx, mirror, confirmed)
		},
		service: func() service { return r.node.Mirrors().Returns().ToSource() },
	}
}

func (r *run) preview(op operation) (plan string) {
	r.t.Helper()
	r.await("the preview has no blocker", func() error {
		var blockers []string
		var err error
		plan, blockers, err = op.preview()
		if len(blockers) > 0 {
			return fmt.Errorf("%q", blockers)
		}
		return err
	})
	return plan
}

// complete previews an operation and runs it to its end.
func (r *run) complete(op operation) status.ReturnStatus { return r.operate(op, r.preview(op)) }

// operate does what the manual says until the operation has ended: it restarts a crashed node,
// repeats the command after a halt, and aborts once the injector holds the operation. It returns
// the zero status if an abort finds that the operation has never started.
func (r *run) operate(op operation, plan string) (st status.ReturnStatus) {
	r.t.Helper()
	earlier, _ := op.service().Status(r.ctx, mirror)
	aborting := false
	r.await("the operation ends", func() error {
		var held, dead bool
		r.in.locked(func() { held, dead = r.in.held, r.in.dead })
		if dead {
			r.restart()
		}
		var err error
		st, err = op.service().Status(r.alive, mirror)
		started := err == nil && st.StartedAt != earlier.StartedAt
		aborting = aborting || held
		switch {
		case !started && held && r.storedStart() == earlier.StartedAt:
			st = status.ReturnStatus{}
			return nil
		case !started && !held:
			_, err = op.start(r.alive, plan)
		case !started:
		case st.Phase == meta.ReturnDone || st.Phase == meta.ReturnAborted:
			return nil
		case aborting && (held || st.Halted != "" || st.Phase != meta.ReturnAborting):
			_, err = op.service().Abort(r.alive, mirror, status.ReturnAbort{})
			if errors.Is(err, status.ErrState) { // Kafka is the primary already
				aborting = false
				r.in.locked(func() { r.in.held = false })
			}
		case st.Halted != "":
			r.t.Logf("halted with %s: %s", st.HaltCode, st.Halted)
			_, err = op.start(r.alive, plan)
		}
		return fmt.Errorf("phase %q, halted %q, waiting %q: %v", st.Phase, st.Halted, st.Waiting, err)
	})
	return st
}
