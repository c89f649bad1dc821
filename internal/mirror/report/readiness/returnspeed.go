package readiness

import (
	"slices"

	"tidemark/internal/core/standby/returnspeed"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/report/inspect"
)

// withReturnSpeed adds whether a return would keep up, once the inspection has found a source to which one would write.
func withReturnSpeed(notes []verdict.Note, nodes []*peer.NodeEvidence) []verdict.Note {
	if !slices.ContainsFunc(notes, inspect.IsAboutReturn) {
		return notes
	}
	var reports []returnspeed.Report
	for _, n := range nodes {
		if n.ReturnSpeed != nil {
			reports = append(reports, *n.ReturnSpeed)
		}
	}
	return append(notes, returnspeed.Notes(reports, len(nodes))...)
}
