package writeback

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

// commitOf is made by the transaction of epoch 1.
func commitOf(producer types.ProducerID, group, topic string, moves bool) OffsetCommit {
	return OffsetCommit{Producer: producer, Group: group, Topic: topic, Moves: moves, Single: EpochsOf(1)}
}

func committedBy(producer types.ProducerID, epochs ...int16) TailWriters {
	return TailWriters{
		Producers: []types.ProducerID{producer}, Committed: map[types.ProducerID]Epochs{producer: EpochsOf(epochs...)},
	}
}

func TestAdviceDecidesForEachTransaction(t *testing.T) {
	single := OffsetCommit{Producer: 1, Group: "app", Topic: "in", Moves: true, Single: EpochsOf(1, 3)}
	shared := OffsetCommit{Producer: 1, Group: "app", Topic: "in", Moves: true, Shared: EpochsOf(1)}
	logged := shared
	logged.Always, logged.Never = []string{"out"}, []string{"own"}
	elsewhere := OffsetCommit{Producer: 1, Group: "other", Topic: "elsewhere", Single: EpochsOf(2)}
	cut := single
	cut.Always = []string{"out", "own"}
	unread := committedBy(1, 1)
	unread.Add(TailWriters{Producers: []types.ProducerID{1}})
	for name, c := range map[string]struct {
		out, own TailWriters
		commits  Commits
		// want has the replays of out and own after a rebuild.
		want string
	}{
		"an epoch for each":     {committedBy(1, 1, 3), committedBy(1, 2), Commits{List: []OffsetCommit{single}}, "none all"},
		"both kinds in a topic": {committedBy(1, 1, 2), committedBy(1, 4), Commits{List: []OffsetCommit{single}}, "review all"},
		"another input": {committedBy(1, 1), committedBy(1, 2),
			Commits{List: []OffsetCommit{single, elsewhere}, Incomplete: true}, "none all"},
		"compacted commits": {committedBy(1, 1), committedBy(1, 2),
			Commits{List: []OffsetCommit{single}, Incomplete: true}, "none review"},
		"one epoch": {
			committedBy(1, 1), committedBy(1, 1), Commits{List: []OffsetCommit{shared}}, "review review",
		},
		"one epoch and the coordinator's log": {
			committedBy(1, 1), committedBy(1, 1), Commits{List: []OffsetCommit{logged}}, "none all",
		},
		"an epoch without offsets": {
			committedBy(1, 1), committedBy(1, 2), Commits{List: []OffsetCommit{shared}}, "review all",
		},
		"commits that are missing": {committedBy(1, 1), committedBy(1, 2),
			Commits{List: []OffsetCommit{cut}}, "none review"},
		"an unread partition":            {unread, committedBy(1, 2), Commits{List: []OffsetCommit{single}}, "review all"},
		"only an unfinished transaction": {committedBy(1), committedBy(1, 2), Commits{List: []OffsetCommit{single}}, "none all"},
	} {
		topics := []TopicFacts{
			{Name: "in", Mode: meta.ModeRebuild, Consumed: true, Writers: TailWriters{Plain: true}},
			{Name: "out", Mode: meta.ModeRebuild, Transactional: true, Writers: c.out},
			{Name: "own", Mode: meta.ModeRebuild, Transactional: true, Writers: c.own},
		}
		rebuilt := Advise(topics, c.commits)
		got := rebuilt["out"].Replay + " " + rebuilt["own"].Replay
		if got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestAdviceCoversWholeApplications(t *testing.T) {
	// Producer 1 copies orders to ledger, and producer 2 ledger to totals. Producer 3 reads nothing.
	chain := []OffsetCommit{commitOf(1, "copier", "orders", true), commitOf(2, "adder", "ledger", true)}
	for name, c := range map[string]struct {
		change  func(orders, ledger, totals *TopicFacts)
		commits Commits
		// want has the mode, replay and rewritten producers of orders, ledger, totals and clicks.
		want string
	}{
		"only the first input is replayed": {
			nil, Commits{List: chain}, "rebuild all [], rebuild none [1], rebuild none [2], rebuild all []",
		},
		"without applications": {nil, Commits{}, "rebuild all [], rebuild all [], rebuild all [], rebuild all []"},
		"input from outside the return": {nil, Commits{List: []OffsetCommit{commitOf(1, "copier", "elsewhere", true)}},
			"rebuild all [], rebuild all [], rebuild all [], rebuild all []"},
		"one of two inputs is not returned": {nil, Commits{List: append(chain[:2:2], commitOf(1, "copier", "elsewhere", true))},
			"rebuild all [], rebuild review [], rebuild none [2], rebuild all []"},
		"an appended input is delivered too": {func(orders, _, _ *TopicFacts) { orders.Mode = meta.ModeAppend },
			Commits{List: chain}, "append all [], rebuild none [1], rebuild none [2], rebuild all []"},
		"output with other writers": {func(_, ledger, totals *TopicFacts) {
			ledger.Writers.Plain = true
			totals.Writers.Add(committedBy(3, 1))
		}, Commits{List: chain}, "rebuild all [], rebuild part [1], rebuild part [2], rebuild all []"},
		"a replay would double it": {func(orders, _, totals *TopicFacts) { orders.Mode, totals.Mode = meta.ModeRebuild, meta.ModeAppend },
			Commits{List: chain}, "rebuild review [], rebuild none [1], append review [2], rebuild all []"},
		"output without a tail does no harm": {func(_, ledger, totals *TopicFacts) {
			ledger.Mode, ledger.Writers, totals.Mode = meta.ModeContinue, TailWriters{}, meta.ModeAppend
		}, Commits{List: chain}, "rebuild all [], continue  [], append review [2], rebuild all []"},
		"a cycle": {func(orders, _, totals *TopicFacts) {
			orders.Writers.Add(committedBy(2, 1))
			totals.Mode = meta.ModeAppend
		}, Commits{List: chain}, "rebuild review [2], rebuild none [1], append review [2], rebuild all []"},
		"a group that is unknown here": {nil, Commits{List: []OffsetCommit{commitOf(1, "copier", "orders", false)}},
			"rebuild all [], rebuild review [], rebuild all [], rebuild all []"},
		"unreadable commits": {nil, Commits{Incomplete: true}, "rebuild all [], rebuild review [], rebuild review [], rebuild all []"},
		"unreadable commits without groups": {func(orders, ledger, _ *TopicFacts) { orders.Consumed, ledger.Consumed = false, false },
			Commits{Incomplete: true}, "rebuild all [], rebuild all [], rebuild all [], rebuild all []"},
		"a Flink job copies orders to ledger": {nil, Commits{List: chain[1:], TwoPhase: true},
			"rebuild all [], rebuild review [], rebuild none [2], rebuild all []"},
		"a Flink job has not processed the tail": {func(_, ledger, _ *TopicFacts) { ledger.Writers = TailWriters{} },
			Commits{List: chain[1:], TwoPhase: true}, "rebuild all [], rebuild  [], rebuild none [2], rebuild all []"},
		"expired tombstones": {
			func(orders, _, _ *TopicFacts) { orders.LostTombstones = true }, Commits{},
			"rebuild all [], rebuild all [], rebuild all [], rebuild all []",
		},
	} {
		topics := []TopicFacts{
			{Name: "orders", Consumed: true, Writers: TailWriters{Plain: true}},
			{Name: "ledger", Consumed: true, Transactional: true, Writers: committedBy(1, 1)},
			{Name: "totals", Transactional: true, Writers: committedBy(2, 1)},
			{Name: "clicks", Writers: TailWriters{Plain: true}},
		}
		if c.change != nil {
			c.change(&topics[0], &topics[1], &topics[2])
		}
		advice := Advise(topics, c.commits)
		var got []string
		for i, topic := range topics {
			a := advice[topic.Name]
			got, topics[i].Mode = append(got, fmt.Sprint(a.Mode, " ", a.Replay, " ", a.Rewritten)), a.Mode
		}
		if strings.Join(got, ", ") != c.want {
			t.Errorf("%s:\n got %s\nwant %s", name, strings.Join(got, ", "), c.want)
		}
		if accepted := Advise(topics, c.commits); !maps.EqualFunc(advice, accepted, func(a, b Advice) bool { return a.Replay == b.Replay }) {
			t.Errorf("%s: accepting the modes changes the replays from %v to %v", name, advice, accepted)
		}
	}
}

func TestAReplayTakesAProducersOwnTransactionsFromAmongItsOutput(t *testing.T) {
	commit := OffsetCommit{Producer: 1, Group: "app", Topic: "in", Moves: true, Single: EpochsOf(1, 4)}
	advice := Advise([]TopicFacts{
		{Name: "in", Mode: meta.ModeRebuild, Writers: TailWriters{Plain: true}},
		{Name: "out", Mode: meta.ModeRebuild, Writers: committedBy(1, 1, 2, 3, 4, 5), Divisible: true},
	}, Commits{List: []OffsetCommit{commit}})["out"]
	if got := fmt.Sprint(advice.Replay, advice.Rewritten, advice.Own); got != "part[1] [{1 2 3} {1 5 5}]" {
		t.Errorf("got %s", got)
	}
}

// A punctuator emits a record and deletes it from its store, in a transaction without offsets.
func TestOutputOfAStreamsApplicationsStateIsNotTakenForOriginal(t *testing.T) {
	for name, commits := range map[string][]OffsetCommit{
		"after a commit": {commitOf(1, "app", "in", true)}, "with idle input": nil,
	} {
		advice := Advise([]TopicFacts{
			{Name: "in"},
			{Name: "out", Writers: committedBy(1, 2), Divisible: true},
			{Name: "app-store-changelog", Writers: committedBy(1, 2)},
		}, Commits{List: commits})
		for _, topic := range []string{"out", "app-store-changelog"} {
			if a := advice[topic]; a.Mode != meta.ModeRebuild || a.Replay != meta.ReplayReview {
				t.Errorf("%s: %s gets %+v", name, topic, a)
			}
		}
	}
}
