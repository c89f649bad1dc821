package mirrorcmd

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"tidemark/internal/broker/mirror"
	"tidemark/internal/core/meta"
)

// A table of more than rowsMax partitions shows only the worst rowsWorst.
const (
	rowsMax   = 100
	rowsWorst = 20
)

// overview returns the status to tabulate. For a large mirror in the default format it keeps
// the partitions that need attention most, and prints totals and what it left out.
func overview(w io.Writer, output string, st mirror.Status) mirror.Status {
	if output == "wide" || len(st.Partitions) <= rowsMax {
		return st
	}
	states, lag := map[string]int{}, int64(0)
	for _, p := range st.Partitions {
		states[p.ShownState()]++
		lag += max(p.LagRecords, 0)
	}
	var counts []string
	for _, state := range slices.Sorted(maps.Keys(states)) {
		counts = append(counts, fmt.Sprintf("%d %s", states[state], state))
	}
	fmt.Fprintf(w, "%d partitions: %s; total lag %d records.\nShowing the worst %d; -o wide shows all.\n", len(st.Partitions), strings.Join(counts, ", "), lag, rowsWorst)
	st.Partitions = slices.SortedStableFunc(slices.Values(st.Partitions), func(a, b mirror.PartitionStatus) int {
		return cmp.Or(cmp.Compare(urgency(b), urgency(a)), cmp.Compare(b.LagRecords, a.LagRecords))
	})[:rowsWorst]
	return st
}

func urgency(p mirror.PartitionStatus) int {
	switch {
	case p.Kept:
		return 0
	case p.State == meta.MirrorFailed || p.NotWritable != "":
		return 2
	case p.Reason != "" || p.LagRecords < 0:
		return 1
	}
	return 0
}
