package status

import (
	"fmt"

	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/verdict"
)

// leftBehindEffects say what applications notice, by the area of a note in Status.LeftBehind.
var leftBehindEffects = map[verdict.Area]string{
	verdict.Topics: "Those records stay at the source, and clients that move here lose them.",
	verdict.Groups: "Their consumers lack their offsets here, and skip or repeat records.",
	verdict.ACLs:   "Applications have other rights here than at the source.",
	verdict.Users:  "They cannot authenticate here.",
}

// LeftBehindFindings names each thing that a failover or a switchover leaves at the source. It is a loss, unless
// the operator has chosen or accepted that.
func (st *Status) LeftBehindFindings() (notes []note.Note) {
	for _, n := range st.LeftBehind {
		code := "left-behind-" + string(n.Area)
		if n.Area == verdict.Topics && n.Kind == verdict.Chosen {
			code = "only-at-source"
		}
		severity := note.Loss
		if n.Accepted || n.Kind == verdict.Chosen {
			severity = note.Warning
		}
		notes = append(notes, severity.Of(code).For(fmt.Sprintf("LEFT_BEHIND: %s. %s", n.Detail, leftBehindEffects[n.Area]))...)
	}
	return notes
}
