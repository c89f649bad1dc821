package sourcerestore

import (
	"fmt"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/mirror/tokafka/kafkareturn/halts"
)

// BeginAbort gives a restore the phase of an abort, and records what that abort cannot put back.
func BeginAbort(mirror string, ret *meta.Return, force bool) {
	if ret.IsUndoing() && !force {
		ClearHalt(ret)
		return
	}
	described := ret.Phase == meta.ReturnAborting && ret.Undo == ""
	if ret.Phase == meta.ReturnMirroring || force { // the restore is complete, or the source is out of reach
		ret.Undo = ""
	}
	if !described && ret.Undo == "" {
		ret.Notes = append(ret.Notes, abortedState(mirror, ret))
		incomplete := ret.ToSource.Changed && (!ret.Committed() || hasFailedCheck(ret))
		if incomplete && ret.Active() {
			ret.Earlier = slices.Concat(ret.Earlier, ret.Topics)
		}
	}
	writeback.Advance(ret, writeback.BeginAbort)
	ret.Halted, ret.HaltCode, ret.Force = "", "", ret.Force || force
}

// hasFailedCheck reports whether a restore may have halted at its final check. Release 0.3.0 stored no code.
func hasFailedCheck(ret *meta.Return) bool {
	unknown := ret.HaltCode == "" && ret.Halted != "" && ret.Phase == meta.ReturnMirroring && !ret.Checked
	return ret.HaltCode == meta.HaltOutcome || unknown
}

// abortedState says what an abort leaves at the source if it does not undo the present phase.
func abortedState(name string, ret *meta.Return) string {
	switch {
	case hasFailedCheck(ret):
		return "Nothing was undone, and the source may still differ from the plan. The standby keeps its old copies of the topics. The restore had halted with: " + ret.Halted
	case len(ret.Topics) == 0:
		return "Some or all of the planned changes may have been made."
	case !ret.ToSource.Changed:
		return noteUnchanged
	case ret.Committed():
		return fmt.Sprintf("The topics are complete at the source. If `tidemark mirror status %s` shows TOPIC_ID_MISMATCH, drop the old copies with `tidemark mirror drop-kept %s --topic T`.", name, name)
	}
	return "The topics are INCOMPLETE or missing at the source, and may have the temporary settings. Keep clients away from them, and restore them again or delete them."
}

// StartsOver reports whether resuming a restore must recreate its topics.
func StartsOver(ret *meta.Return) bool {
	wasSimplified := slices.ContainsFunc(ret.Topics, func(t meta.ReturnTopic) bool { return t.Rejected != nil })
	if wasSimplified && ret.Phase == meta.ReturnCopying && ret.HaltCode == meta.HaltRefused {
		return true // the simplified settings may be what rejects the records
	}
	isWriting := ret.Phase == meta.ReturnCopying || ret.Phase == meta.ReturnVerifying
	return ret.ToSource != nil && isWriting && halts.Spoils(ret.HaltCode)
}

// ClearHalt lets an operation continue.
func ClearHalt(r *meta.Return) {
	if StartsOver(r) {
		writeback.Advance(r, writeback.StartOver)
	}
	if r.Halted != "" {
		retryRejectedSettings(r)
	}
	r.Halted, r.HaltCode = "", ""
	if r.ToSource != nil {
		r.ToSource.Repeats = 0
	}
}
