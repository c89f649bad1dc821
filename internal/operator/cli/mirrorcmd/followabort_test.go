package mirrorcmd

import (
	"io"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/status"
	"tidemark/internal/operator/cli/cmdenv"
)

func TestTheAbortOfACopyThatHasCaughtUpIsFollowedToItsEnd(t *testing.T) {
	phases := []meta.ReturnPhase{meta.ReturnAborting, meta.ReturnAborted}
	read := func() (st status.ReturnStatus, err error) {
		st, phases = status.ReturnStatus{Phase: phases[0], CopyOnly: true, CaughtUp: true}, phases[1:]
		return st, nil
	}
	st, err := followOperation(t.Context(), cmdenv.Streams{Out: io.Discard, Err: io.Discard}, read, returnHeadline)
	if err != nil || st.Phase != meta.ReturnAborted {
		t.Errorf("ended in the phase %s: %v", st.Phase, err)
	}
}
