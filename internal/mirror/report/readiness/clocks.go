package readiness

import (
	"fmt"
	"slices"
	"strings"

	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/peer"
)

// clockTolerance is far above the time that the nodes take to respond to one request.
const clockTolerance = types.Millis(60_000)

// clockNotes fails for each node whose wall clock does not agree with those of a majority.
func clockNotes(nodes []*peer.NodeEvidence) (notes []verdict.Note) {
	var clocks []peer.ClockReading
	for _, n := range nodes {
		if n.Clock != nil {
			clocks = append(clocks, *n.Clock)
		}
	}
	for _, c := range clocks {
		var differences []types.Millis
		for _, other := range clocks {
			if d := c.Now - other.Now; max(d, -d) > clockTolerance {
				differences = append(differences, d)
			}
		}
		if 2*len(differences) < len(clocks) {
			continue
		}
		slices.Sort(differences)
		by, direction := differences[len(differences)/2], "ahead of"
		if by < 0 {
			by, direction = -by, "behind"
		}
		notes = append(notes, verdict.Note{Area: verdict.Quorum, Level: verdict.Fail,
			Detail: fmt.Sprintf("the clock of node %d is %s %s the others, which affects retention, timeouts and restore times",
				c.Node, phrase.Span(by), direction),
			Fix: fmt.Sprintf("synchronize the clock of node %d, for example with NTP", c.Node)})
	}
	slices.SortFunc(notes, func(a, b verdict.Note) int { return strings.Compare(a.Detail, b.Detail) })
	return notes
}
