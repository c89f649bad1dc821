package returnplan

import (
	"cmp"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/returnplan/returnapi"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
)

// A return delivers a tail only if the tail stands alone, which means that it depends on no records that stay in the vault. The
// planner does not read the records, so it decides by producer and by topic.

// tail describes a topic's unmirrored records, for the decision whether to deliver them.
type tail struct {
	topic  *TopicDraft
	advice writeback.Advice
	// producers are the producers that have written transactions to the tail.
	producers []types.ProducerID
	// waits is the reason why the tail needs a review, or why the part that the advice leaves out needs a review. It is empty
	// for exactly-once output.
	waits string
}

// replayedProducers returns the producers that have transactions which a replay of the tail would write.
func (t *tail) replayedProducers() []types.ProducerID {
	producers := slices.DeleteFunc(slices.Clone(t.producers), func(p types.ProducerID) bool {
		return slices.Contains(t.advice.Rewritten, p)
	})
	for _, own := range t.advice.Own {
		producers = append(producers, own.Producer)
	}
	return producers
}

func (t *tail) withhold(reason string) {
	t.advice.Replay = meta.ReplayReview
	t.waits = returnapi.FurtherReason(t.waits, reason)
}

// withholdDependent marks the tails that do not stand alone, so that they wait for a review instead of being delivered.
func withholdDependent(tails []*tail) {
	hasConflict := slices.ContainsFunc(tails, func(t *tail) bool { return t.topic.hasTwoSchemaHistories() })
	for _, t := range tails {
		switch {
		case t.topic.IsRecreated:
			t.advice.Replay = ""
		case t.advice.Replay == "":
		case hasConflict:
			t.withhold(returnapi.WaitsSchemas)
		case t.topic.tailPrecedesDeletion && t.advice.Replay != meta.ReplayNone:
			t.withhold(returnapi.WaitsDeletion)
		case t.topic.hasUncertainTruncation() && t.advice.Replay != meta.ReplayNone:
			t.withhold(returnapi.WaitsTruncation)
		case t.topic.hasTailAtOtherCluster() && t.advice.Replay != meta.ReplayNone:
			t.withhold(returnapi.WaitsFormerSource)
		}
	}
	// A delivery leaves out a compacted topic's record if its key has a newer value. A client can write that value at any time,
	// even during the delivery, so any transaction in such a topic may lose a part.
	mayLosePart := func(t *tail) bool {
		isLeft := t.advice.Replay == meta.ReplayReview || t.topic.IsRecreated || t.topic.isRepartitioned() ||
			t.topic.mayHaveKeysElsewhere()
		return isLeft || t.topic.Compact
	}
	for _, t := range sharingTransactions(tails, mayLosePart) {
		t.withhold(returnapi.WaitsTransaction)
	}
}

// hasTailAtOtherCluster reports whether a Kafka that is not the source has records of its own, as a former source can. A delivery
// and a replay look for newer records only from the last failover on, so they would miss those of the time in between.
func (t *TopicDraft) hasTailAtOtherCluster() bool {
	return !t.Whole.Facts.IsSource() && t.Earlier == nil && t.Copying == nil &&
		slices.ContainsFunc(t.Surveys, func(s writeback.Survey) bool { return s.TailRecords > 0 })
}

// sharingTransactions returns the tails to be replayed that share a transactional producer with a chosen tail, directly or
// through other such tails. A chosen tail is among them if a replay would write its transactions.
func sharingTransactions(tails []*tail, isChosen func(*tail) bool) (sharing []*tail) {
	written := map[types.ProducerID][]*tail{}
	var next []types.ProducerID
	for _, t := range tails {
		producers := t.replayedProducers()
		if isChosen(t) {
			next = append(next, producers...)
		}
		for _, p := range producers {
			written[p] = append(written[p], t)
		}
	}
	isFound := map[*tail]bool{}
	for i := 0; i < len(next); i++ {
		for _, t := range written[next[i]] {
			if !isFound[t] && isReplayed(t.advice.Replay) {
				isFound[t] = true
				sharing = append(sharing, t)
				next = append(next, t.replayedProducers()...)
			}
		}
		delete(written, next[i])
	}
	return sharing
}

// showWaiting adds to the preview why each tail waits. It also stores in the plan the reasons that the tail's replay scope does not imply.
func showWaiting(p *Planning, tails []*tail) {
	for _, t := range tails {
		plan, shown, scope := t.topic.Plan, t.topic.Shown, t.topic.Shown.Replay
		if plan.Replay != nil { // it includes a tail that an aborted return has removed
			scope = plan.Replay.Scope
		}
		plan.Waits = t.waits
		if plan.Waits == "" && abortedReplay(t.topic) != nil && p.Facts.followsAbort() {
			plan.Waits = p.Facts.Mirror.Last.WhyWaits(plan.Name)
		}
		switch {
		case scope == meta.ReplayReview:
			shown.Waits = cmp.Or(plan.Waits, returnapi.WaitsReview)
		case isReplayed(scope) && !plan.Deliver:
			shown.Waits = returnapi.WaitsUndelivered
		case scope == meta.ReplayNone, scope == meta.ReplayPart:
			shown.Waits = cmp.Or(plan.Waits, returnapi.WaitsOutput)
		}
	}
}
