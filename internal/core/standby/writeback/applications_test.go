package writeback

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

func TestAdviceCoversWholeApplications(t *testing.T) {
	// Producer 1 copies orders to ledger, and producer 2 ledger to totals. Producer 3 reads nothing.
	chain := []OffsetCommit{{1, "copier", "orders", true}, {2, "adder", "ledger", true}}
	for name, c := range map[string]struct {
		change  func(orders, ledger, totals *TopicFacts)
		commits Commits
		// want has the mode, replay and rewritten producers of orders, ledger, totals and clicks.
		want string
	}{
		"only the first input is replayed": {nil, Commits{List: chain}, "rebuild all [], rebuild none [1], rebuild none [2], append  []"},
		"without applications":             {nil, Commits{}, "append  [], rebuild all [], rebuild all [], append  []"},
		"input from outside the return": {nil, Commits{List: []OffsetCommit{{1, "copier", "elsewhere", true}}},
			"append  [], rebuild all [], rebuild all [], append  []"},
		"one of two inputs is not returned": {nil, Commits{List: append(chain[:2:2], OffsetCommit{1, "copier", "elsewhere", true})},
			"rebuild all [], rebuild review [], rebuild none [2], append  []"},
		"the input's tail stays": {func(orders, _, _ *TopicFacts) { orders.Mode = meta.ModeAppend },
			Commits{List: chain}, "append  [], rebuild review [], rebuild none [2], append  []"},
		"output with other writers": {func(_, ledger, totals *TopicFacts) {
			ledger.Writers.Plain = true
			totals.Writers.Add(TailWriters{Producers: []types.ProducerID{3}})
		}, Commits{List: chain}, "rebuild all [], rebuild part [1], rebuild part [2], append  []"},
		"the last output stays": {func(_, _, totals *TopicFacts) { totals.Mode = meta.ModeAppend },
			Commits{List: chain}, "append  [], rebuild review [], append  [], append  []"},
		"a replay would double it": {func(orders, _, totals *TopicFacts) { orders.Mode, totals.ExtraPartitions = meta.ModeRebuild, true },
			Commits{List: chain}, "rebuild review [], rebuild none [1], append  [], append  []"},
		"output without a tail does no harm": {func(_, ledger, totals *TopicFacts) {
			ledger.Mode, ledger.Writers, totals.Mode = meta.ModeContinue, TailWriters{}, meta.ModeAppend
		}, Commits{List: chain}, "rebuild all [], continue  [], append  [], append  []"},
		"a cycle": {func(orders, _, totals *TopicFacts) {
			orders.Writers.Producers, totals.Mode = []types.ProducerID{2}, meta.ModeAppend
		}, Commits{List: chain}, "rebuild review [2], rebuild none [1], append  [], append  []"},
		"a group that is unknown here": {nil, Commits{List: []OffsetCommit{{1, "copier", "orders", false}}},
			"rebuild all [], rebuild review [], rebuild all [], append  []"},
		"unreadable commits": {nil, Commits{Incomplete: true}, "rebuild all [], rebuild review [], rebuild review [], append  []"},
		"unreadable commits without groups": {func(orders, ledger, _ *TopicFacts) { orders.Consumed, ledger.Consumed = false, false },
			Commits{Incomplete: true}, "append  [], rebuild all [], rebuild all [], append  []"},
		"a Flink job copies orders to ledger": {nil, Commits{List: chain[1:], TwoPhase: true},
			"rebuild all [], rebuild review [], rebuild none [2], rebuild all []"},
		"a Flink job has not processed the tail": {func(_, ledger, _ *TopicFacts) { ledger.Writers = TailWriters{} },
			Commits{List: chain[1:], TwoPhase: true}, "rebuild all [], rebuild  [], rebuild none [2], rebuild all []"},
		"expired tombstones": {func(orders, _, _ *TopicFacts) { orders.LostTombstones = true }, Commits{}, "rebuild all [], rebuild all [], rebuild all [], append  []"},
	} {
		topics := []TopicFacts{
			{Name: "orders", Consumed: true, Writers: TailWriters{Plain: true}},
			{Name: "ledger", Consumed: true, Transactional: true, Writers: TailWriters{Producers: []types.ProducerID{1}}},
			{Name: "totals", Transactional: true, Writers: TailWriters{Producers: []types.ProducerID{2}}},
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
