// Package clientplan plans the copy of a return or a restore that writes to Kafka as its client: the modes, renumbering,
// temporary settings, transaction markers, leader elections and the time that they take.
package clientplan

import (
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/returnplan"
	"tidemark/internal/core/standby/returnplan/returnapi"
)

// way plans a return that writes every record to Kafka again, as its client. It keeps what Improve needs.
type way struct {
	// halfRenumbered are the topics whose renumbering by an aborted return the plan does not continue.
	halfRenumbered []string
	// appendOffer is added to a recommendation that rebuilds the topics without a mode.
	appendOffer note.List
}

// Plan plans a return in this way.
func Plan(f *returnplan.Facts, r returnapi.ReturnRequest) returnplan.Result {
	return returnplan.Plan(f, r, &way{})
}

func wayOf(result returnplan.Result) *way { return result.Way.(*way) }
