package fate

import (
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/returnplan/returnapi"
)

// The values of Decision.OfferedBy.
const (
	ByReturn  = "return"
	ByRestore = "restore"
)

// isOfReturn reports whether a record has a kind that a return's status lists.
func isOfReturn(r *meta.LedgerRecord) bool {
	return r.IsTail() || r.Kind == meta.LedgerDisplaced
}

// isOfferedBy reports whether a return offers the replay of a record once it has finished. ret may be nil.
func isOfferedBy(ret *meta.Return, r *meta.LedgerRecord) bool { return ret != nil && isOfReturn(r) }

// isLeftToReturn reports whether a return in progress has yet to decide about a record. ret may be nil.
func isLeftToReturn(ret *meta.Return, r *meta.LedgerRecord) bool {
	isTaken := r.Pending || r.Kind == meta.LedgerSaved && ret.Topic(r.Topic) != nil
	return ret.Active() && isTaken && len(r.Holders) > 0 && !isOfAborted(ret, r)
}

// isOfAborted reports whether an aborted return has saved a tail, and no later one has finished. ret may be nil.
func isOfAborted(ret *meta.Return, r *meta.LedgerRecord) bool {
	if ret == nil || !r.IsTail() || r.Carried || r.Return != ret.ID {
		return false
	}
	isWritten := (&meta.Return{Topics: ret.Earlier}).Topic(r.Topic) != nil
	return ret.Phase == meta.ReturnAborted || ret.Active() && isWritten && r.SavedAt < ret.StartedAt
}

// whyOwed returns Decision.Owed and Decision.OfferedBy. The ledger record must be open.
func (f Facts) whyOwed() (reason, offeredBy string) {
	r := f.Record
	if isOfferedBy(f.Return, r) {
		offeredBy = ByReturn
	}
	switch {
	case len(r.Holders) == 0:
		return returnapi.WaitsNoCopy, ""
	case r.State == meta.LedgerPartial:
		return returnapi.WaitsPartly, ""
	case r.IsOfConsistentFailover():
		return returnapi.WaitsConsistent, ""
	case isOfAborted(f.Return, r):
		return returnapi.Aborted, offeredBy
	}
	switch r.Kind {
	case meta.LedgerLost, meta.LedgerDisplaced:
		return returnapi.WaitsLost, offeredBy
	case meta.LedgerSaved:
		return returnapi.WaitsUnmirrored, ""
	case meta.LedgerDeleted:
		return returnapi.WaitsDeletedTopic, ""
	case meta.LedgerRemoved:
		return returnapi.LeftOver, ByRestore
	}
	return returnapi.LeftOver, offeredBy
}

// whyWaits returns Decision.Waits. The ledger record must be open. Only a tail's reason depends on the return's plan.
func (f Facts) whyWaits(owed string) string {
	r := f.Record
	if !r.IsTail() || owed == returnapi.WaitsNoCopy || owed == returnapi.Aborted {
		return owed
	}
	advice, stored := replayOf(f.Return, r)
	isPartial := r.State == meta.LedgerPartial || f.HasProgress && len(advice.Rewritten) > 0
	switch {
	case isPartial && (r.Older || len(advice.Rewritten) == 0):
		return returnapi.WaitsPartly
	case r.Older:
		return returnapi.WaitsOlder
	case isPartial && stored == returnapi.WaitsFailed:
		return stored
	case isPartial:
		return returnapi.WaitsOutput
	case advice.Scope == meta.ReplayReview && stored != "":
		return stored
	case advice.Scope == meta.ReplayReview:
		return returnapi.WaitsReview
	case advice.Scope == meta.ReplayNone:
		return returnapi.WaitsOutput
	}
	return returnapi.WaitsUndelivered
}
