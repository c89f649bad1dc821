package recovery

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/fate"
	"tidemark/internal/core/standby/returnplan/returnapi"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/report/situation"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/kafkareturn/localstate"
	"tidemark/internal/mirror/tokafka/ledger"
)

// AddToReturn adds a mirror's waiting records to the status of its newest return, which is empty if it has had none.
func (svc *Service) AddToReturn(ctx context.Context, rec *meta.MirrorRecord, st *status.ReturnStatus) {
	image, ret := svc.env.Node.Image(), rec.Return
	review := status.Review{FailedOver: rec.Want == meta.WantStopped || ret != nil && localstate.AnyWritable(image, ret)}
	var h holdings
	offeredBy := []string{fate.ByRestore}
	if ret != nil && ret.Phase == meta.ReturnDone {
		h = svc.read(ctx, rec)
		h.addReturned(image, st)
		others := h.others()
		review.Others, review.Removable = slices.Sorted(maps.Keys(others)), svc.removable(ctx, ret, others)
		offeredBy = append(offeredBy, fate.ByReturn)
	} else {
		h = svc.readIfWaiting(ctx, rec)
	}
	if review.FailedOver { // the replays of both operations write to Kafka
		offeredBy = nil
	}
	st.Owed = h.owed(offeredBy...)
	review.Entries, review.ByID = h.reviewEntries()
	if len(review.Entries)+len(review.ByID)+len(review.Others) == 0 {
		return
	}
	st.Review = situation.NewReview(st, review, h.delivered())
	withholdSplit(ret, st.Review)
}

// others returns the tallies of the incident's entries that the review does not list as waiting.
func (h holdings) others() map[string]ledger.Tally {
	others := maps.Clone(h.Tallies)
	maps.DeleteFunc(others, func(_ string, t ledger.Tally) bool { return t.Mirror == "" })
	for _, l := range h.listed {
		if l.Waits != "" {
			delete(others, l.ID)
		}
	}
	return others
}

// withholdSplit removes the replay that a review offers if it would write only a part of a transaction. The delivery has
// left such a transaction in the vault because some of its keys have changed, and the replay would skip those keys.
func withholdSplit(ret *meta.Return, review *status.Review) {
	if !situation.NeedsNoReview(review.Entries) && slices.ContainsFunc(review.Entries, func(e status.ReviewEntry) bool {
		t := ret.Topic(e.Topic)
		return e.Reason == returnapi.WaitsTransaction && t != nil && t.Deliver
	}) {
		review.Write = ""
	}
}

// reviewEntries returns status.Review's Entries and ByID.
func (h holdings) reviewEntries() (selected, byID []status.ReviewEntry) {
	for _, l := range h.listed {
		t := h.Tallies[l.ID]
		e := status.ReviewEntry{SavedTail: tailOf(l.Record, l.Advice), Reason: l.Waits}
		e.Records = h.waiting(l)
		e.Overtaken, e.Unchecked = min(t.Overtaken, e.Records), min(t.Unchecked, e.Records)
		if l.IsSelected {
			selected = append(selected, e)
		} else if l.Waits != "" {
			byID = append(byID, e)
		}
	}
	sortConsistentFirst(selected)
	return selected, byID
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

// delivered counts by topic what has been written of a finished return's entries, and of all that still wait.
func (h holdings) delivered() map[string]int64 {
	isCounted := map[string]bool{}
	for _, l := range h.listed {
		isCounted[l.ID] = l.Waits != ""
	}
	if ret := h.mirror.Return; ret != nil && ret.Phase == meta.ReturnDone {
		for _, e := range h.held(meta.LedgerTail, meta.LedgerKept) {
			isCounted[e.ID] = isCounted[e.ID] || e.Return == ret.ID
		}
	}
	var written []fate.Record
	for _, e := range h.Entries {
		if isCounted[e.ID] && h.Tallies[e.ID].Written > 0 {
			e.State = meta.LedgerOwed // so that a shorter copy is left out in any state
			written = append(written, e)
		}
	}
	counts := map[string]int64{}
	for _, e := range fate.WithoutShorter(written) {
		counts[e.Topic] += h.Tallies[e.ID].Written
	}
	return counts
}
