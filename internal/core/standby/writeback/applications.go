package writeback

import (
	"cmp"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/txnhistory"
	"tidemark/internal/core/types"
)

// An exactly-once application commits its input offsets in the transactions that write its output.
// After a consistent failover it continues from the failover point, so it may write Kafka's tail of its output again
// once the tail of its input is replayed. Nothing here can know whether it does, so that output waits for a review.
// TailWriters says who wrote Kafka's tail of a partition or topic.
type TailWriters struct {
	// Producers have a committed or unfinished transaction in it.
	Producers []types.ProducerID `json:",omitempty"`
	// Committed has the epochs of each one's commit markers. Those of a producer without an element are unknown.
	Committed map[types.ProducerID]Epochs `json:",omitempty"`
	// Plain is set if it has records outside transactions.
	Plain bool `json:",omitempty"`
	// FirstCommitAt is the time of its oldest commit marker, or 0.
	FirstCommitAt types.Millis `json:",omitempty"`
	// Expired is set if Kafka has deleted the beginning of the tail, or all of it.
	Expired bool `json:",omitempty"`
}

// Any reports whether the tail has records that a consumer of committed data may read.
func (w TailWriters) Any() bool { return w.Plain || len(w.Producers) > 0 }

// unknownEpoch stands for the transactions of a tail that was not read.
const unknownEpoch = -1

// committedBy takes one of the Producers.
func (w TailWriters) committedBy(producer types.ProducerID) Epochs {
	if epochs, known := w.Committed[producer]; known {
		return epochs
	}
	return EpochsOf(unknownEpoch)
}

// MayHaveCommitted returns those of some epochs in which the tail may have a commit marker of a producer.
func (w TailWriters) MayHaveCommitted(producer types.ProducerID, epochs Epochs) Epochs {
	if !slices.Contains(w.Producers, producer) {
		return nil
	}
	committed := w.committedBy(producer)
	if len(committed.Within(EpochsOf(unknownEpoch))) > 0 {
		return epochs
	}
	return epochs.Within(committed)
}

// Add includes the writers of another partition. Copies of w are not affected.
func (w *TailWriters) Add(o TailWriters) {
	if len(o.Producers) > 0 {
		committed := map[types.ProducerID]Epochs{}
		for _, producer := range w.Producers {
			committed[producer] = w.committedBy(producer)
		}
		for _, producer := range o.Producers {
			committed[producer] = committed[producer].Union(o.committedBy(producer))
		}
		w.Committed = committed
	}
	w.Producers = slices.Compact(slices.Sorted(slices.Values(slices.Concat(w.Producers, o.Producers))))
	w.Plain = w.Plain || o.Plain
	w.Expired = w.Expired || o.Expired
	if w.FirstCommitAt == 0 || o.FirstCommitAt != 0 && o.FirstCommitAt < w.FirstCommitAt {
		w.FirstCommitAt = o.FirstCommitAt
	}
}

// TopicFacts is what the advice for a returned topic depends on.
type TopicFacts struct {
	Name string
	// Mode is empty if the operator has yet to choose.
	Mode    string
	Writers TailWriters
	// Transactional is set if the tail or the backlog has transactions.
	Transactional bool
	Compact       bool
	// Consumed is set if a group has offsets for the topic here.
	Consumed bool
	// ExtraPartitions is set if Kafka has more partitions, and LostTombstones if some may have expired here.
	ExtraPartitions, LostTombstones bool
	// CommittedHere is as in Survey.
	CommittedHere bool
	// NeedsRebuild is the reason, if there is one, why Kafka's topic cannot be continued or appended to correctly.
	NeedsRebuild string
	// Misplaces is the reason, if there is one, why an append would double or reorder records although a truncation or a
	// rebuild would not.
	Misplaces string
	// TailDeleted is set if records of the tail that no application writes again are not replayed.
	TailDeleted bool
	// Truncated is set if Writers includes a tail that has been removed from Kafka's files. KeepsTail is then set if
	// Kafka still has records of another.
	Truncated, KeepsTail bool
	// Divisible is set if a replay may take some of a producer's transactions and leave out the others.
	Divisible bool
}

// losesTail reports whether a mode leaves Kafka without any record of the topic's tail.
func (t TopicFacts) losesTail(mode string) bool {
	return meta.RemovesTail(mode) || t.Truncated && !t.KeepsTail
}

// rebuildReason says why only a rebuild gives the right records, or returns "".
func (t TopicFacts) rebuildReason() string {
	switch {
	case t.NeedsRebuild != "":
		return t.NeedsRebuild
	case t.CommittedHere:
		return "Kafka aborted records that are committed here"
	case t.LostTombstones:
		return "keys deleted here could survive at Kafka"
	}
	return ""
}

// OffsetCommit says that a producer has committed a group's offsets for a topic in a transaction at Kafka.
type OffsetCommit struct {
	Producer     types.ProducerID
	Group, Topic string
	// Moves is set if the group has offsets here, which replace those at Kafka and are known to precede the commit.
	Moves bool
	// Single has the epochs of the transactions that have done so and have an epoch of their own. In the epochs of Shared,
	// some transaction has, or may have.
	Single, Shared Epochs `json:",omitempty"`
	// Always are the topics that the producer is known to have written only in transactions with offsets, and Never
	// those that it has written only in others.
	Always, Never []string `json:",omitempty"`
}

// Commits are the transactional offset commits from the time of the tails.
type Commits struct {
	List []OffsetCommit
	// Incomplete is set if Kafka may have others.
	Incomplete bool
	// StateUnread says why the coordinators' log could not be read, so that Always and Never may be missing.
	StateUnread string `json:",omitempty"`
	// TwoPhase is set if a job like Flink's runs here. It keeps its input offsets in its own checkpoints, so it
	// may read any topic, and may be any producer without commits.
	TwoPhase bool
}

// Advice is the recommendation for one topic.
type Advice struct {
	// Mode is the topic's own or else the recommended one, for which Why is the reason.
	Mode, Why string
	// Groups are the exactly-once applications that read the topic or wrote its tail.
	Groups []string
	// Replay is one of the meta.Replay constants if groups get a tail from the vault, and otherwise empty.
	Replay string
	// Rewritten are the producers whose records a replay leaves out.
	Rewritten []types.ProducerID
	// Own are their transactions that it writes all the same.
	Own []meta.Transactions
	// NeedsPartitions is set if an application must read Kafka's extra partitions again, because its output is removed.
	NeedsPartitions bool
	// AllowsAppend is set if the topic has no mode, and an append would give Kafka the right records.
	AllowsAppend bool
}

// rewrittenMax bounds the producers, and the ranges of their own transactions, that a plan stores for one topic.
const rewrittenMax = 1000

// applications links the returned topics through the producers of their tails.
type applications struct {
	topics map[string]*TopicFacts
	// commits are by producer, and readers are groups by topic. Both cover only returned topics.
	commits map[types.ProducerID][]OffsetCommit
	readers map[string][]string
	// outside are the commits of other topics, by producer.
	outside map[types.ProducerID][]OffsetCommit
	// stateful are the producers that have written the tail of an internal topic of Kafka Streams.
	stateful map[types.ProducerID]bool
	// works are by topic, in the order of its producers.
	works map[string][]work
	// unrepeated are the topics whose tail the return does not give to its readers again.
	unrepeated map[string]bool
	// suspects are the topics that a transaction without known commits may have read.
	suspects             []string
	twoPhase, incomplete bool
}

// Advise recommends a rebuild for each topic that has none, and says which tails to replay afterwards.
func Advise(topics []TopicFacts, commits Commits) map[string]Advice {
	a := link(topics, commits)
	spoiled, out := a.upstreamOfKeptOutput(), map[string]Advice{}
	for _, t := range topics {
		advice := Advice{Mode: t.Mode, Groups: a.groupsOf(t)}
		if t.Mode == "" {
			obstacle := cmp.Or(t.rebuildReason(), t.Misplaces)
			advice.Mode, advice.AllowsAppend = meta.ModeRebuild, obstacle == ""
			advice.Why = cmp.Or(obstacle, "every record keeps its offset")
		}
		out[t.Name] = advice
	}
	for _, t := range topics {
		hasExpired := t.Writers.Expired && !txnhistory.IsRepartition(t.Name) // Kafka Streams derives those records again
		isPassed := t.losesTail(out[t.Name].Mode) || t.Mode == meta.ModeAppend
		a.unrepeated[t.Name] = t.TailDeleted || hasExpired || t.Writers.Any() && !isPassed
	}
	for _, t := range topics {
		advice := out[t.Name]
		if (meta.RemovesTail(advice.Mode) || t.Mode == meta.ModeAppend || t.Truncated) && t.Writers.Any() {
			advice.Replay, advice.Rewritten, advice.Own = a.replay(t, spoiled[t.Name])
			if !t.losesTail(advice.Mode) && len(advice.Rewritten) > 0 { // their input is not replayed
				advice.Replay = meta.ReplayReview
			}
			out[t.Name] = advice
			a.requirePartitions(out, advice.Rewritten)
		}
	}
	return out
}

// requirePartitions marks the inputs of producers that a return must take whole, so that they write their output again.
func (a applications) requirePartitions(out map[string]Advice, rewritten []types.ProducerID) {
	for _, producer := range rewritten {
		for _, c := range a.commits[producer] {
			if advice := out[c.Topic]; a.topics[c.Topic].ExtraPartitions {
				advice.NeedsPartitions = true
				out[c.Topic] = advice
			}
		}
	}
}

func link(topics []TopicFacts, commits Commits) applications {
	a := applications{topics: map[string]*TopicFacts{}, commits: map[types.ProducerID][]OffsetCommit{}, readers: map[string][]string{},
		outside: map[types.ProducerID][]OffsetCommit{}, works: map[string][]work{}, unrepeated: map[string]bool{},
		stateful: map[types.ProducerID]bool{}, twoPhase: commits.TwoPhase, incomplete: commits.Incomplete}
	for i, t := range topics {
		a.topics[t.Name] = &topics[i]
		if commits.TwoPhase || commits.Incomplete && t.Consumed {
			a.suspects = append(a.suspects, t.Name)
		}
		for _, producer := range t.Writers.Producers {
			a.stateful[producer] = a.stateful[producer] || isOfStreams(t.Name)
		}
	}
	for _, c := range commits.List {
		if a.topics[c.Topic] != nil {
			a.commits[c.Producer], a.readers[c.Topic] = append(a.commits[c.Producer], c), append(a.readers[c.Topic], c.Group)
		} else {
			a.outside[c.Producer] = append(a.outside[c.Producer], c)
		}
	}
	for _, t := range topics {
		for _, producer := range t.Writers.Producers {
			a.works[t.Name] = append(a.works[t.Name], a.workOf(t, producer))
		}
	}
	return a
}

// inputsOf lists the topics from which a topic's tail was, or may have been, derived.
func (a applications) inputsOf(t TopicFacts) (inputs []string) {
	unknown := false
	for _, w := range a.works[t.Name] {
		unknown = unknown || w.unexplained
		for _, c := range w.commits {
			inputs = append(inputs, c.Topic)
		}
	}
	if unknown {
		inputs = append(inputs, a.suspects...)
	}
	return inputs
}

func (a applications) groupsOf(t TopicFacts) []string {
	groups := slices.Clone(a.readers[t.Name])
	for _, w := range a.works[t.Name] {
		for _, c := range w.commits {
			groups = append(groups, c.Group)
		}
	}
	slices.Sort(groups)
	return slices.Compact(groups)
}

// upstreamOfKeptOutput finds the topics whose replay would double output that stays at Kafka,
// directly or through other applications.
func (a applications) upstreamOfKeptOutput() map[string]bool {
	var next []string
	for _, t := range a.topics {
		if t.Mode != "" && !t.losesTail(t.Mode) {
			next = append(next, a.inputsOf(*t)...)
		}
	}
	found := map[string]bool{}
	for len(next) > 0 {
		name := next[0]
		next = next[1:]
		if !found[name] {
			found[name], next = true, append(next, a.inputsOf(*a.topics[name])...)
		}
	}
	return found
}

// replay decides which part of a topic's tail has to be written again from the vault.
func (a applications) replay(t TopicFacts, spoiled bool) (scope string, rewritten []types.ProducerID, own []meta.Transactions) {
	original, doubtful := t.Writers.Plain, false
	isUnrepeated := func(c OffsetCommit) bool { return !c.Moves || a.unrepeated[c.Topic] }
	for i, w := range a.works[t.Name] {
		switch {
		case w.unproven, w.unexplained && len(a.suspects) > 0:
			doubtful = true
		case len(w.commits) == 0:
			original = true
		case slices.ContainsFunc(w.commits, isUnrepeated), len(w.original) > 0 && !t.Divisible:
			doubtful = true
		case len(rewritten) == rewrittenMax, len(own)+len(w.original) > rewrittenMax:
			doubtful = true
		default:
			producer := t.Writers.Producers[i]
			rewritten = append(rewritten, producer)
			for _, epochs := range w.original {
				own = append(own, meta.Transactions{Producer: producer, First: epochs.First, Last: epochs.Last})
			}
		}
	}
	original = original || len(own) > 0
	switch {
	case doubtful, original && spoiled:
		return meta.ReplayReview, rewritten, own
	case !original:
		return meta.ReplayNone, rewritten, nil
	case len(rewritten) > 0:
		return meta.ReplayPart, rewritten, own
	}
	return meta.ReplayAll, nil, nil
}
