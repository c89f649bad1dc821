package tokafka

import (
	"context"
	"fmt"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/report/briefing"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/kafkareturn/localstate"
)

// Status reports a mirror's follower, or else its newest return. Any node can be asked.
func (svc *Service) Status(ctx context.Context, name string) (status.ReturnStatus, error) {
	rec, err := svc.mirror(name)
	if err != nil || rec.WithFollower() == rec {
		return svc.ReturnStatus(ctx, name)
	}
	st, err := svc.statusOf(rec.WithFollower())
	if err != nil {
		return st, err
	}
	return svc.withProgress(ctx, opStatus, st), nil
}

// ReturnStatus is Status without the follower.
func (svc *Service) ReturnStatus(ctx context.Context, name string) (status.ReturnStatus, error) {
	rec, err := svc.mirror(name)
	if err != nil {
		return status.ReturnStatus{}, err
	}
	st, err := svc.statusOf(rec)
	if err != nil {
		return st, err
	}
	st = svc.withProgress(ctx, opStatus, st)
	svc.recovery.AddToReturn(ctx, rec, &st)
	if st.Phase == meta.ReturnDone {
		err = svc.addStranded(ctx, &st)
	}
	return st, err
}

// statusOperation asks the controller for its status of a return or a restore. The body is null.
type statusOperation = peer.Operation[*peer.None, status.ReturnStatus]

var (
	opStatus        = statusOperation{Name: "return-status", Timeout: peer.QueryTimeout, Field: peer.FieldReturn}
	opRestoreStatus = statusOperation{Name: "source-restore-status", Timeout: peer.QueryTimeout, Field: peer.FieldReturn}
)

// withProgress returns the driving node's version of a status.
func (svc *Service) withProgress(ctx context.Context, op statusOperation, st status.ReturnStatus) status.ReturnStatus {
	controller := localstate.ControllerOf(svc.env.Node.Image())
	if st.Phase == meta.ReturnDone || st.Phase == meta.ReturnAborted || controller == svc.env.Node.NodeID() {
		return st
	}
	ctx, cancel := context.WithTimeout(ctx, peer.StatusTimeout)
	defer cancel()
	st.CaughtUp, st.Waiting = false, ""
	if remote, err := op.AskOne(ctx, svc.peers, controller, st.Mirror, nil); err != nil {
		st.Waiting = "no progress report from the controller: " + err.Error()
	} else if remote.StartedAt == st.StartedAt && remote.Phase == st.Phase && remote.Halted == st.Halted && remote.CopyOnly == st.CopyOnly {
		st = remote
	}
	return st
}

func (svc *Service) statusHere(name string) (status.ReturnStatus, error) {
	rec, err := svc.mirror(name)
	if err != nil {
		return status.ReturnStatus{}, err
	}
	return svc.statusOf(rec.WithFollower())
}

func (svc *Service) statusOf(rec *meta.MirrorRecord) (status.ReturnStatus, error) {
	name, ret := rec.Name, rec.Return
	if ret == nil {
		return status.ReturnStatus{}, fmt.Errorf("return of mirror %s: %w", name, status.ErrNone)
	}
	st := svc.drivers.StatusOf(name, ret, advice(rec, svc.routes))
	if ret.Phase == meta.ReturnDone && localstate.AnyWritable(svc.env.Node.Image(), ret) {
		st.Message = []string{fmt.Sprintf("The last return ended at %s, and this cluster has failed over again since.",
			status.UTC(ret.OpenedAt))}
		st.Findings = note.Outcome.Of(briefing.Superseded).For(st.Message...)
	}
	st.Secured = mirrorconfig.IsSecured(rec)
	return st, nil
}

// Review is Waiting with a comparison of each topic's records with newer ones.
func (svc *Service) Review(ctx context.Context, name string) (status.ReturnStatus, error) {
	st, err := svc.Waiting(ctx, name)
	if err == nil {
		svc.recovery.Compare(ctx, &st)
	}
	return st, err
}

// Waiting reports a mirror's waiting records in the status of its newest return. Without a return, the status has only them.
func (svc *Service) Waiting(ctx context.Context, name string) (status.ReturnStatus, error) {
	rec, err := svc.mirror(name)
	if err != nil || rec.Return != nil {
		return svc.ReturnStatus(svc.recovery.AskOnce(ctx, name), name)
	}
	st := status.ReturnStatus{Mirror: name, Bootstrap: rec.Bootstrap, Secured: mirrorconfig.IsSecured(rec)}
	svc.recovery.AddToReturn(ctx, rec, &st)
	return st, nil
}

// addSteps adds what remains to do after a restore that has ended.
func (r *Restorer) addSteps(ctx context.Context, st *status.ReturnStatus) error {
	rec, err := r.svc.mirror(st.Mirror)
	if err != nil || rec.SourceRestore == nil {
		return err
	}
	st.Secured = mirrorconfig.IsSecured(rec)
	r.svc.recovery.AddToRestore(ctx, rec, st)
	steps := stepsAfterRestore(rec.SourceRestore, st)
	st.Message, st.Findings = append(st.Message, note.Messages(steps)...), append(st.Findings, steps...)
	return nil
}
