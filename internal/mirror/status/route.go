package status

import (
	"fmt"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/core/types"
)

// RouteSkipped is the state of a Route that an operation left alone.
const RouteSkipped = "skipped"

// Route reports the newest run of a mirror's route hook.
type Route struct {
	// Target is source, standby or cut.
	Target string `json:"target"`
	// State is pending, done, failed or skipped.
	State string `json:"state"`
	// Error is why the hook failed or was skipped.
	Error   string       `json:"error,omitempty"`
	At      types.Millis `json:"at,omitempty"`
	Message string       `json:"message"`
}

// RouteRequest runs a mirror's route hook again.
type RouteRequest struct {
	// To is source or standby. Empty: the primary.
	To     string `json:"to,omitempty"`
	DryRun bool   `json:"dryRun,omitempty"`
}

// RouteOf reports a mirror's route record, or nil if there is none.
func RouteOf(mirror string, r *meta.Route) *Route {
	if r == nil {
		return nil
	}
	action, result := "move the clients' broker addresses to the "+r.Target, "now lead to the "+r.Target
	if r.Target == meta.RouteCut {
		action, result = "cut the clients' broker addresses", "are cut"
	}
	out := &Route{Target: r.Target, State: r.State, Error: r.Error, At: r.At}
	switch {
	case r.State == meta.RouteDone:
		out.Message = "The clients' broker addresses " + result + "."
		if r.Error != "" {
			out.Message = "The route hook reports that the clients' broker addresses " + result + ", but " + r.Error + "."
			out.Error = ""
		}
	case r.State == meta.RoutePending:
		out.Message = fmt.Sprintf("Broker %d is running the route hook to %s.", r.Broker, action)
	case r.Target == meta.RouteCut:
		out.Message = fmt.Sprintf("ROUTE_FAILED: the route hook did not %s, or not all of them: %s.", action, r.Error)
	default:
		out.Message = fmt.Sprintf("ROUTE_FAILED: the route hook failed to %s, so some or all may not lead there: %s. "+
			"Fix the cause, then run `tidemark mirror route %s`.", action, r.Error, mirror)
	}
	return out
}

// NextAfterRoute is the next step once a hook has moved the clients to a promoted standby.
const NextAfterRoute = "The route hook has moved the addresses here. Check who has arrived."

// AddRoute adds an operation's route, which may be nil, to its result.
func (s *Status) AddRoute(r *Route) {
	if r != nil {
		severity := note.Warning
		if r.State == meta.RouteDone {
			severity = note.Outcome
		}
		s.Route = r
		moved := r.State == meta.RouteDone && r.Target == meta.RouteStandby
		if at := s.Situation; moved && at != nil && at.State == SituationFailedOver && at.Level == verdict.Warn {
			at.Next = NextAfterRoute // the situation may be from before the hook ran
		}
		s.Add(severity.Of("route").For(r.Message))
	}
}

// LetsClientsIn reports whether clients need nothing more from the route hook. r is nil if there is no hook.
func (r *Route) LetsClientsIn() bool { return r == nil || r.State == meta.RouteDone }

// HasFailed reports whether an operation has run the hook without seeing it succeed. r is nil if there is no hook.
func (r *Route) HasFailed() bool { return !r.LetsClientsIn() && r.State != RouteSkipped }
