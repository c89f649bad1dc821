package writeback

import (
	"slices"

	"tidemark/internal/core/standby/txnhistory"
	"tidemark/internal/core/types"
)

// A producer can run transactions with and without offsets, as Spring Kafka's pooled ones do. A transaction is named by
// the epoch of its commit markers. With transaction.version 2, no other transaction of its producer has that epoch.
// Before, many do, and only the coordinator's log says which partitions belonged together.

// work is what one producer's transactions in a topic's tail have consumed.
type work struct {
	// commits are those of returned topics that the transactions have made, or may have.
	commits []OffsetCommit
	// original are the other transactions, if there are commits. They have consumed nothing that is returned.
	original Epochs
	// unexplained is set if some transactions may have made commits that are not known.
	unexplained bool
	// unproven is set if it is unknown which transactions are derived from input, or they also have other input.
	unproven bool
}

func (a applications) workOf(t TopicFacts, producer types.ProducerID) work {
	returned := a.commits[producer]
	ended := t.Writers.committedBy(producer)
	switch {
	case len(returned) == 0:
		isIdle := a.stateful[producer] && len(a.outside[producer]) == 0
		return work{unexplained: true, unproven: isIdle && len(ended) > 0}
	case len(ended) == 0: // it has only an unfinished transaction, which no replay writes unless it is told to
		return work{commits: returned}
	case ended[0].First == unknownEpoch:
		return work{commits: returned, unproven: true}
	}
	var w work
	var derived, proven, outside Epochs
	for _, c := range returned {
		possible, certain := c.transactionsIn(t.Name, ended)
		if len(possible) > 0 {
			w.commits = append(w.commits, c)
		}
		derived = derived.Union(possible)
		proven = proven.Union(certain)
	}
	for _, c := range a.outside[producer] {
		possible, _ := c.transactionsIn(t.Name, ended)
		outside = outside.Union(possible)
	}
	original := ended.Without(derived)
	withoutCommits := original.Without(outside)
	if len(withoutCommits) > 0 && a.mayDeriveWithoutCommits(t.Name, producer) {
		return work{commits: returned, unproven: true, unexplained: a.incomplete}
	}
	if len(w.commits) > 0 {
		w.original = original
	}
	w.unexplained = a.incomplete && len(withoutCommits) > 0
	w.unproven = len(derived.Without(proven)) > 0 || len(derived.Within(outside)) > 0
	return w
}

// mayDeriveWithoutCommits reports whether a producer's transactions in a topic may be derived from input although they
// have no known commits. A crash can cut those, and a punctuator of Kafka Streams writes from its stores without any.
func (a applications) mayDeriveWithoutCommits(topic string, producer types.ProducerID) bool {
	return a.stateful[producer] || slices.ContainsFunc(a.commits[producer], func(c OffsetCommit) bool {
		return slices.Contains(c.Always, topic)
	})
}

// isOfStreams reports whether a topic is named like an internal one of a Kafka Streams application.
func isOfStreams(topic string) bool {
	return txnhistory.IsStreamsInternal(topic)
}

// transactionsIn returns those of a topic's transactions that may have made the commit, and those that have.
func (c OffsetCommit) transactionsIn(topic string, ended Epochs) (possible, certain Epochs) {
	single := ended.Within(c.Single)
	if slices.Contains(c.Never, topic) {
		return single, single
	}
	possible = single.Union(ended.Within(c.Shared))
	if slices.Contains(c.Always, topic) {
		return possible, possible
	}
	return possible, single
}
