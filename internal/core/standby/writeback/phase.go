package writeback

import (
	"fmt"
	"slices"

	"tidemark/internal/core/meta"
)

// Operation is the kind of work that a meta.Return describes.
type Operation string

// The operations. An undo is an aborted restore that puts the deleted topics back.
const (
	OpReturn  Operation = "return"
	OpRestore Operation = "restore"
	OpUndo    Operation = "undo"
)

// OperationOf returns the kind of a stored operation.
func OperationOf(r *meta.Return) Operation {
	switch {
	case r.ToSource == nil:
		return OpReturn
	case r.IsUndoing():
		return OpUndo
	}
	return OpRestore
}

// Event is what ends a phase.
type Event string

// The events.
const (
	PhaseDone     Event = "phase done"
	CutoverFailed Event = "cutover failed" // the fence here has been lifted again
	StartOver     Event = "start over"     // the topics at Kafka must be saved and created again
	BeginAbort    Event = "abort"
	ForceAbort    Event = "forced abort"
	BeginUndo     Event = "begin undo" // an abort has found deleted topics to put back
)

// sequences lists the phases of each operation that meets no obstacle.
var sequences = map[Operation][]meta.ReturnPhase{
	OpReturn: {meta.ReturnSaving, meta.ReturnPreparing, meta.ReturnCopying, meta.ReturnVerifying,
		meta.ReturnDraining, meta.ReturnRestoring, meta.ReturnMirroring, meta.ReturnDone},
	OpRestore: {meta.RestoreStaging, meta.ReturnSaving, meta.ReturnPreparing, meta.ReturnCopying,
		meta.ReturnVerifying, meta.ReturnRestoring, meta.ReturnMirroring, meta.ReturnDone},
	OpUndo: {meta.ReturnSaving, meta.ReturnPreparing, meta.ReturnCopying, meta.ReturnVerifying,
		meta.ReturnRestoring, meta.ReturnMirroring, meta.ReturnAborted},
}

// Next returns the phase that follows an event. The phase is meaningless unless the event is allowed.
func Next(op Operation, from meta.ReturnPhase, event Event) (to meta.ReturnPhase, allowed bool) {
	if from.HasEnded() { // a second abort removes the ACL fence that a forced one has left
		return meta.ReturnAborting, op == OpRestore && from == meta.ReturnAborted && event == BeginAbort
	}
	switch event {
	case PhaseDone:
		if i := slices.Index(sequences[op], from); i >= 0 {
			return sequences[op][i+1], true
		}
		return meta.ReturnAborted, from == meta.ReturnAborting
	case CutoverFailed:
		return meta.ReturnVerifying, op == OpReturn && from == meta.ReturnDraining
	case StartOver:
		return meta.ReturnSaving, op != OpReturn && from.IsBeforeCutover()
	case BeginAbort:
		return meta.ReturnAborting, op == OpRestore || op == OpReturn && !from.IsCommitted()
	case ForceAbort:
		return meta.ReturnAborting, true
	case BeginUndo:
		return meta.ReturnSaving, op == OpRestore && from == meta.ReturnAborting
	}
	return from, false
}

// Advance is the only function that changes the phase of a stored operation. An event that is not
// allowed is a defect, and halts the operation where it is.
func Advance(r *meta.Return, event Event) {
	op := OperationOf(r)
	to, allowed := Next(op, r.Phase, event)
	if !allowed {
		r.Halted = fmt.Sprintf("internal error: the phase %s of this %s does not allow the event %q", r.Phase, op, event)
		r.HaltCode = meta.HaltStale
		return
	}
	r.Phase = to
}
