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
		err = cmp.Or(svc.addUnrecovered(ctx, &st), svc.addSkipped(ctx, &st), svc.addStranded(ctx, &st))
	}
	if err != nil {
		return st, err
	}
	return svc.withProgress(ctx, opStatus, st), nil
}

// withProgress returns the driving node's version of a status.
func (svc *Service) withProgress(ctx context.Context, op string, st status.ReturnStatus) status.ReturnStatus {
	controller := localstate.ControllerOf(svc.env.Node.Image())
	if st.Phase == meta.ReturnDone || st.Phase == meta.ReturnAborted || controller == svc.env.Node.NodeID() {
		return st
	}
	ctx, cancel := context.WithTimeout(ctx, peer.StatusTimeout)
	defer cancel()
	var remote status.ReturnStatus
	st.CaughtUp, st.Waiting = false, ""
	if err := svc.leaders.Ask(ctx, controller, op, st.Mirror, nil, &remote); err != nil {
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
	st := svc.drivers.StatusOf(name, ret, advice(name, ret))
	if ret.Phase == meta.ReturnDone && localstate.AnyWritable(svc.env.Node.Image(), ret) {
		st.Message = []string{fmt.Sprintf("The last return ended at %s, and this cluster has been promoted again since.",
			status.UTC(ret.OpenedAt))}
		st.Findings = note.Outcome.Of(briefing.Superseded).For(st.Message...)
	}
	st.Secured = mirrorconfig.IsSecured(rec)
	return st, nil
}
