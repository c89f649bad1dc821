package tokafka

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/standby/outcome"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/kafkareturn/planning"
	"tidemark/internal/mirror/tokafka/sourcerestore"
)

// operation is a return or a restore at the source. Both are started, resumed and aborted alike.
type operation string

const (
	returning operation = "return"
	restoring operation = "restore"
)

// slot returns the field of a mirror's record that holds its newest operation of this kind.
func (op operation) slot(rec *meta.MirrorRecord) **meta.Return {
	if op == restoring {
		return &rec.SourceRestore
	}
	if rec.WithFollower() != rec {
		return &rec.Follower
	}
	return &rec.Return
}

func (op operation) stale(mirror, plan string) error {
	remedy := "preview the return again"
	if op == restoring {
		remedy = "preview the restore again, and pass the exact time that it prints"
	}
	cause := fmt.Errorf("mirror %s: %s: plan %q is out of date; %s: %w", mirror, core.PlanStale, plan, remedy, status.ErrPlan)
	return status.RetriableError{Cause: cause}
}

// amendment changes the operation in progress. The record holds a copy of it.
type amendment func(*meta.MirrorRecord) error

// confirmation is a request to carry out a previewed plan.
type confirmation struct {
	plan        string
	adminConfig map[string]string
	accept      outcome.Accepted
	// isFinished reports whether the request needs no work, given that its plan has been completed.
	isFinished func(*meta.MirrorRecord) bool
	// planAgain repeats the preview, so that a plan id is checked against Kafka as it is now.
	planAgain func(*meta.MirrorRecord) (*meta.Return, error)
	// resume checks the request against the operation in progress.
	resume func(*meta.MirrorRecord) (amendment, error)
}

// start records a confirmed plan, or resumes the one in progress.
func (svc *Service) start(ctx context.Context, op operation, name string, c confirmation) (status.ReturnStatus, error) {
	rec, err := svc.mirror(name)
	if err != nil {
		return status.ReturnStatus{}, err
	}
	switch last := *op.slot(rec); {
	case last.Active() && last.HaltCode == meta.HaltMigrated:
		err = fmt.Errorf("mirror %s: %s: %s: %w", name, last.HaltCode, last.Halted, status.ErrState)
	case c.plan == "":
		err = fmt.Errorf("mirror %s: %s: preview the %s and pass its plan: %w", name, core.PlanRequired, op, status.ErrPlan)
	case last.Active():
		return svc.resumeConfirmed(ctx, op, rec, c)
	case last == nil || last.Phase != meta.ReturnDone || last.Plan != c.plan || !c.isFinished(rec):
		err = svc.begin(ctx, op, rec, c)
	}
	if err != nil {
		return status.ReturnStatus{}, err
	}
	return svc.localStatus(op, name)
}

func (svc *Service) localStatus(op operation, name string) (status.ReturnStatus, error) {
	if op == restoring {
		return svc.restorer.statusHere(name)
	}
	return svc.statusHere(name)
}

func (svc *Service) begin(ctx context.Context, op operation, rec *meta.MirrorRecord, c confirmation) error {
	before := svc.env.Node.Image()
	ret, err := c.planAgain(rec)
	if errors.Is(err, status.ErrRefusedParts) && ret != nil && c.plan != ret.Plan { // a preview may recommend a plan that is not blocked
		return op.stale(rec.Name, c.plan)
	}
	if err != nil {
		return err
	}
	if c.plan != ret.Plan {
		return op.stale(rec.Name, c.plan)
	}
	ret.StartedAt = svc.env.Node.Now()
	return svc.env.Update(ctx, rec.Name, func(now *meta.MirrorRecord) error {
		failedOver := op == restoring && now.Want == meta.WantStopped
		isWriting := now.WithFollower().Writing() != nil
		if now.StartID != rec.StartID || failedOver || isWriting || !reflect.DeepEqual(*op.slot(now), *op.slot(rec)) {
			return op.stale(rec.Name, c.plan)
		}
		if planning.IsOutdated(before, svc.env.Node.Image()) {
			return op.stale(rec.Name, c.plan)
		}
		switch {
		case ret.IsFollower:
			now.Follower = ret
		case op == returning:
			now.Return, now.Follower = ret, nil
		default:
			now.SourceRestore = ret
		}
		return nil
	})
}

func (svc *Service) resumeConfirmed(ctx context.Context, op operation, rec *meta.MirrorRecord, c confirmation) (status.ReturnStatus, error) {
	if err := planning.CheckAccepted(c.accept); err != nil {
		return status.ReturnStatus{}, err
	}
	change, err := c.resume(rec)
	if err != nil {
		return status.ReturnStatus{}, err
	}
	return svc.amend(ctx, op, rec.Name, c.adminConfig, func(now *meta.MirrorRecord) error {
		ret := *op.slot(now)
		if c.plan != ret.Plan {
			return op.stale(rec.Name, c.plan)
		}
		ret.Accepted = slices.Compact(planrecord.Sorted(slices.Concat(ret.Accepted, c.accept)))
		sourcerestore.ClearHalt(ret)
		return change(now)
	})
}

// checkCredentials validates client properties without connecting.
func (svc *Service) checkCredentials(rec *meta.MirrorRecord, props map[string]string) error {
	if err := svc.env.CheckProperties(props); err != nil {
		return err
	}
	w, err := svc.env.DialWriter(rec.Bootstrap, props, "")
	if err == nil {
		w.Close()
	}
	return err
}

// amend changes the operation in progress, and replaces its credentials if there are new ones.
func (svc *Service) amend(ctx context.Context, op operation, name string, props map[string]string, change amendment) (status.ReturnStatus, error) {
	rec, err := svc.mirror(name)
	if err != nil {
		return status.ReturnStatus{}, err
	}
	if err := svc.checkCredentials(rec, props); err != nil {
		return status.ReturnStatus{}, err
	}
	err = svc.env.Update(ctx, name, func(now *meta.MirrorRecord) error {
		slot := op.slot(now)
		leftFence := op == restoring && now.Writing() == nil && now.RestoreFence() != nil
		if !(*slot).Active() && !leftFence {
			return fmt.Errorf("mirror %s: no %s is in progress: %w", name, op, status.ErrState)
		}
		ret := (*slot).Clone()
		*slot = ret
		if leftFence { // a forced abort is completed
			writeback.Advance(ret, writeback.BeginAbort)
			ret.Force, ret.ClientConfig = false, now.ClientConfig
		}
		if len(props) > 0 {
			ret.ClientConfig = props
		}
		return change(now)
	})
	if err != nil {
		return status.ReturnStatus{}, err
	}
	return svc.localStatus(op, name)
}
