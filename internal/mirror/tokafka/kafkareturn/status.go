package kafkareturn

import (
	"cmp"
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

// Status reports a mirror's newest return. Any node can be asked.
func (svc *Service) Status(ctx context.Context, name string) (status.ReturnStatus, error) {
	st, err := svc.statusHere(name)
	if err == nil && st.Phase == meta.ReturnDone {
		h := svc.holdingsOf(ctx, name)
		st.Owed = h.notOffered()
		err = cmp.Or(svc.addUnrecovered(&st, h), svc.addSkipped(&st, h), svc.addReview(ctx, &st, h),
			svc.addStranded(ctx, &st))
	}
	if err != nil {
		return st, err
	}
	return svc.withProgress(ctx, opStatus, st), nil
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
	ret := rec.Return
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
