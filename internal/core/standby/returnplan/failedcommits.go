package returnplan

import (
	"maps"
	"math"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/returnplan/returnapi"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
)

// Kafka can commit a transaction and crash before it responds. This cluster then rejects the retried commit, and the
// application may repeat the transaction or report its failure. In neither case may a return bring the original back.

// failedIn returns, by producer, the epochs of a tail's commit markers whose transactions were reported as failed.
func (p *Planning) failedIn(w writeback.TailWriters) map[types.ProducerID]writeback.Epochs {
	found := map[types.ProducerID]writeback.Epochs{}
	for _, c := range p.Facts.Clients.FailedCommits.Items {
		failed := writeback.EpochsOf(c.MarkerEpoch)
		if len(w.MayHaveCommitted(c.ProducerID, failed)) > 0 {
			found[c.ProducerID] = found[c.ProducerID].Union(failed)
		}
	}
	return found
}

// keepsFailedCommit reports whether an append would leave a failed transaction at Kafka.
func (t *TopicDraft) keepsFailedCommit() bool {
	return slices.ContainsFunc(t.Surveys, func(s writeback.Survey) bool { return len(t.Whole.failedIn(s.Writers)) > 0 })
}

// withholdFailed makes a replay of the tail leave out the failed transactions, as it does exactly-once output.
func (t *tail) withholdFailed(w writeback.TailWriters) {
	p, a := t.topic.Whole, &t.advice
	if unread := p.Facts.Clients.FailedCommits.Failure; unread != nil && len(w.Producers) > 0 {
		t.topic.Add(Blocker("transactions-unknown", "Cannot find out which commits this cluster has rejected (%s). "+
			"Preview again once its transaction coordinators are available, for", phrase.Brief(unread.Text)))
	}
	hasOutput := len(a.Rewritten) > 0
	failed := p.failedIn(w)
	for _, producer := range slices.Sorted(maps.Keys(failed)) {
		replayed := t.replayedEpochs(producer)
		if a.Replay == "" || len(replayed.Within(failed[producer])) == 0 {
			continue
		}
		t.replayOnly(producer, replayed.Without(failed[producer]))
		if a.Replay == meta.ReplayAll {
			a.Replay = meta.ReplayPart
		}
		if !hasOutput {
			t.waits = returnapi.WaitsFailed
		}
	}
}

// replayedEpochs returns the producer's transactions that a replay would write, as the epochs of their commit markers.
func (t *tail) replayedEpochs(producer types.ProducerID) (epochs writeback.Epochs) {
	if !slices.Contains(t.advice.Rewritten, producer) {
		return writeback.Epochs{{First: 0, Last: math.MaxInt16}}
	}
	for _, own := range t.advice.Own {
		if own.Producer == producer {
			epochs = epochs.Union(writeback.Epochs{{First: own.First, Last: own.Last}})
		}
	}
	return epochs
}

// replayOnly limits the replay of a producer's transactions to those whose commit markers have the given epochs.
func (t *tail) replayOnly(producer types.ProducerID, epochs writeback.Epochs) {
	a := &t.advice
	a.Rewritten = slices.Compact(slices.Sorted(slices.Values(append(slices.Clip(a.Rewritten), producer))))
	a.Own = slices.DeleteFunc(slices.Clone(a.Own), func(own meta.Transactions) bool { return own.Producer == producer })
	for _, r := range epochs {
		a.Own = append(a.Own, meta.Transactions{Producer: producer, First: r.First, Last: r.Last})
	}
}
