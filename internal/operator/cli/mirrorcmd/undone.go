package mirrorcmd

import (
	"fmt"
	"slices"
	"strings"

	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/mirror/status"
	"tidemark/internal/operator/cli/cmdenv"
)

// undone fails if a failover or a switchover has made its partitions writable, but has not moved everything.
func undone(st status.Status) error {
	var problems []string
	if areas := st.LeftBehindAreas(); len(areas) > 0 {
		problems = append(problems, "some of the source's data was left behind ("+strings.Join(areas, ", ")+")")
	}
	if left := st.NotSwitched; left != nil {
		problems = append(problems, fmt.Sprintf("%s and the offsets of %s were not switched over",
			phrase.Count(left.Partitions, "partition"), phrase.Count(left.Groups, "group")))
	}
	isLateWrite := func(n note.Note) bool { return n.Code == status.FindingLateWrites && n.Severity == note.Loss }
	if slices.ContainsFunc(st.Findings, isLateWrite) {
		problems = append(problems, "the source has accepted records that were not copied")
	}
	if st.Route.HasFailed() || note.Has(st.Findings, status.FindingCutFailed) {
		problems = append(problems, "the route hook has failed")
	}
	if len(problems) == 0 {
		return nil
	}
	return fmt.Errorf("%w: the mirrored partitions are writable here, but %s", cmdenv.ErrUnmet, strings.Join(problems, ", and "))
}
