package mirrorcmd

import (
	"fmt"
	"slices"
	"strings"

	"tidemark/internal/core/standby/note"
	"tidemark/internal/mirror/report/briefing"
	"tidemark/internal/mirror/status"
	"tidemark/internal/operator/cli/cmdenv"
)

// undone fails if a failover or a switchover has made its partitions writable, but has lost more than the tail that no
// mirror can copy, or has not moved the clients.
func undone(st status.Status, findings []note.Note) error {
	var problems []string
	if slices.ContainsFunc(findings, briefing.IsAvoidableLoss) {
		problems = append(problems, "more than the source's last writes may be lost (see LOSS above)")
	}
	if st.Route.HasFailed() || note.Has(findings, status.FindingCutFailed) {
		problems = append(problems, "the route hook has failed")
	}
	if len(problems) == 0 {
		return nil
	}
	return fmt.Errorf("%w: the mirrored partitions are writable here, but %s", cmdenv.ErrUnmet, strings.Join(problems, ", and "))
}
