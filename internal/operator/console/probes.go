package console

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"time"

	"tidemark/internal/operator/rollout"
)

// stopWaitMax bounds how long /stopz holds a request.
const stopWaitMax = time.Hour

func (s *Server) inSync(w http.ResponseWriter, _ *http.Request) error {
	return answerHealth(w, s.probe.Rejoined(s.node))
}

func (s *Server) canStop(w http.ResponseWriter, r *http.Request) error {
	wait, err := time.ParseDuration(cmp.Or(r.URL.Query().Get("wait"), "0s"))
	if err != nil || wait < 0 || wait > stopWaitMax {
		return fmt.Errorf("%w: wait %q: want a duration of at most an hour, such as 300s", errInput, r.URL.Query().Get("wait"))
	}
	ctx, cancel := context.WithTimeout(r.Context(), wait)
	defer cancel()
	defer context.AfterFunc(s.closing, cancel)()
	return answerHealth(w, rollout.AwaitCanStop(ctx, s.node, s.node.Membership().Members, s.access.MaintenanceFile))
}
