package kafkareturn

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/returnplan/findings"
	"tidemark/internal/core/standby/returnplan/returnapi"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/report/situation"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/ledger"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/vault"
)

// addReview sums up the lists of a finished return, with the other entries that its incident has left open.
func (svc *Service) addReview(st *status.ReturnStatus, h holdings) error {
	rec, err := svc.mirror(st.Mirror)
	if err != nil || rec.Return == nil {
		return err
	}
	waiting, reasons := situation.Waiting(st), findings.Waiting(rec.Return)
	isWaiting := map[string]bool{}
	for i, e := range waiting {
		isWaiting[e.Entry] = true
		if e.Reason == returnapi.WaitsReview {
			waiting[i].Reason = cmp.Or(reasons[e.Topic], e.Reason)
		}
	}
	for _, e := range h.Entries {
		reason, offeredBy := whyOwed(&e.LedgerRecord)
		if e.IsOpen() && offeredBy == "" && !isWaiting[e.ID] && isOfIncident(rec.Return, &e.LedgerRecord) {
			isWaiting[e.ID] = true
			waiting = append(waiting, status.ReviewEntry{SavedTail: tailOf(e).SavedTail, Reason: reason})
		}
	}
	sortConsistentFirst(waiting)
	for i, e := range waiting {
		if t, counted := h.Tallies[e.Entry]; counted {
			waiting[i].Records = min(e.Records, t.Records-t.Written)
			waiting[i].FirstAt, waiting[i].LastAt = t.FirstAt, t.LastAt
		}
	}
	if len(waiting)+len(h.Tallies) == 0 {
		return nil
	}
	st.Review = situation.NewReview(st, waiting, h.delivered(rec.Return))
	st.Review.Others = slices.DeleteFunc(slices.Sorted(maps.Keys(h.Tallies)), func(id string) bool { return isWaiting[id] })
	return nil
}

// sortConsistentFirst puts the records that a consistent failover has removed before the tails, which are newer.
func sortConsistentFirst(waiting []status.ReviewEntry) {
	rank := func(e status.ReviewEntry) types.Offset {
		switch e.Reason {
		case returnapi.WaitsOlder:
			return -1
		case returnapi.WaitsConsistent:
			return e.From
		}
		return math.MaxInt64
	}
	slices.SortStableFunc(waiting, func(a, b status.ReviewEntry) int { return cmp.Compare(rank(a), rank(b)) })
}

// isOfIncident reports whether the review of a finished return covers an entry of the ledger.
func isOfIncident(ret *meta.Return, r *meta.LedgerRecord) bool {
	switch {
	case r.Kind == meta.LedgerDeleted:
		return r.SavedAt <= ret.OpenedAt
	case r.IsOfConsistentFailover():
		return r.SavedAt <= ret.OpenedAt && (ret.Topic(r.Topic) != nil || ret.Deletions.HasTopic(r.Topic))
	}
	return r.Return == ret.ID && r.Kind != meta.LedgerLeftover
}

// delivered counts what a return's delivery and the replays after it have written, by topic.
func (h holdings) delivered(ret *meta.Return) map[string]int64 {
	var tails []savedTail
	for _, e := range h.held(meta.LedgerTail, meta.LedgerSkipped) {
		if e.Return == ret.ID && h.Tallies[e.ID].Written > 0 {
			t := tailOf(e)
			t.Replayed = false
			tails = append(tails, t)
		}
	}
	counts := map[string]int64{}
	for _, t := range unreplayed(tails) { // which leaves out the shorter copies of a tail
		counts[t.Topic] += h.Tallies[t.Entry].Written
	}
	return counts
}

// tallyOf describes an entry of this node if it belongs to the incident of a mirror's newest return. r may be nil.
func (svc *Service) tallyOf(image *meta.Image, e vault.Entry, r *meta.LedgerRecord) (t ledger.Tally, found bool) {
	for mirror := range image.Mirrors() {
		ret := mirror.Record.Return
		if ret == nil {
			continue
		}
		isInLedger := r != nil && r.Return == ret.ID
		if isInLedger || wasSavedFor(image, ret, e) && !isOfRoundTrip(image, ret, e) {
			t.Mirror = mirror.ID
		}
	}
	t.Records = e.DataRecords()
	isSkipped := r != nil && r.Kind == meta.LedgerSkipped
	for _, done := range e.Replays {
		if done.Topic == e.Topic && (done.Delivered || !isSkipped) {
			t.Written = max(t.Written, min(done.Records, t.Records))
		}
	}
	if isSkipped && r.IsOpen() {
		t.FirstAt, t.LastAt = svc.reads.timeAt(svc.env.VaultWriter, e.ID, r.From), e.MaxTimestamp
	}
	return t, t.Mirror != ""
}

// wasSavedFor reports whether a finished return, or the failover before it, has made an entry.
func wasSavedFor(image *meta.Image, ret *meta.Return, e vault.Entry) bool {
	t := ret.Topic(e.Topic)
	if ret.Phase != meta.ReturnDone || t == nil && !ret.Deletions.HasTopic(e.Topic) {
		return false
	}
	since := ret.StartedAt
	if t != nil && t.PromotedAt > 0 {
		since = t.PromotedAt
	}
	switch e.Cause {
	case vault.CauseSourceTail, vault.CauseSourceOnly:
		return since <= e.At && e.At <= ret.OpenedAt
	case log.CauseConsistent: // it can precede the promotion of the topic's other partitions
		return e.At <= ret.OpenedAt
	}
	return t != nil && returnedTo(image, e) != nil
}
