package restore

import (
	"slices"
	"strings"
	"testing"

	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/history"
)

func TestAGapIsWhatNoNodeKnows(t *testing.T) {
	node := func(from types.Millis, gaps ...history.Gap) history.Report {
		return history.Report{From: from, Gaps: gaps}
	}
	down := func(from, to types.Millis) history.Gap {
		return history.Gap{From: from, To: to, Cause: history.GapDown}
	}
	for name, c := range map[string]struct {
		nodes []history.Report
		want  []history.Gap
	}{
		"one node":          {[]history.Report{node(10, down(20, 30), down(40, 0))}, []history.Gap{down(20, 30), down(40, 0)}},
		"overlapping gaps":  {[]history.Report{node(10, down(20, 30), down(25, 35))}, []history.Gap{down(20, 35)}},
		"a rolling restart": {[]history.Report{node(10, down(20, 30)), node(10, down(30, 40))}, nil},
		"all nodes down":    {[]history.Report{node(10, down(20, 35)), node(10, down(30, 40))}, []history.Gap{down(30, 35)}},
		"a later node":      {[]history.Report{node(10, down(20, 40)), node(30), node(0)}, []history.Gap{down(20, 30)}},
		"the first contact": {[]history.Report{node(10, history.Gap{From: 9, To: 15, Cause: history.GapNotStarted})}, nil},
		"partly expired":    {[]history.Report{node(10, down(5, 15), down(1, 2))}, []history.Gap{down(9, 15)}},
	} {
		got := gapsOf(c.nodes)
		if !slices.EqualFunc(got, c.want, func(a status.HistoryGap, b history.Gap) bool { return history.Gap(a) == b }) {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}

func TestOnlyReplicasThatHeldTheStateRestoreIt(t *testing.T) {
	type change func(*offer)
	at := func(node types.BrokerID, end types.Offset, changes ...change) offer {
		o := offer{node: node, Watched: true, Extent: history.Extent{High: end, End: end}}
		for _, change := range changes {
			change(&o)
		}
		return o
	}
	var (
		led       change = func(o *offer) { o.Source = &history.SourceRange{} }
		unwatched change = func(o *offer) { o.Watched = false }
		cleaned   change = func(o *offer) { o.Compacted = true }
		outOfSync change = func(o *offer) { o.OutOfSync = true }
		down      change = func(o *offer) { o.Gap = &history.Gap{From: 1, To: 9, Cause: history.GapDown} }
		noSource  change = func(o *offer) { o.Gap = &history.Gap{From: 1, To: 9, Cause: history.GapUnreachable} }
	)
	for name, c := range map[string]struct {
		offers    []offer
		compacted bool
		holders   []types.BrokerID
		fault     string
	}{
		"a follower a fetch behind":  {offers: []offer{at(1, 98), at(2, 100, led)}, holders: []types.BrokerID{2, 1}},
		"a node that was down":       {offers: []offer{at(1, 10, down, led), at(2, 100, led)}, holders: []types.BrokerID{2}},
		"an earlier release's node":  {offers: []offer{at(1, 10, unwatched), at(2, 100, unwatched), at(3, 100, unwatched)}, holders: []types.BrokerID{2, 3}},
		"a compacted topic":          {offers: []offer{at(1, 100), at(2, 100, led)}, compacted: true, holders: []types.BrokerID{2}},
		"a log compacted since":      {offers: []offer{at(1, 98), at(2, 100, cleaned)}, holders: []types.BrokerID{2}},
		"only a lagging replica":     {offers: []offer{at(1, 10, outOfSync)}, fault: "not in sync"},
		"only a node that was down":  {offers: []offer{at(1, 10, down)}, fault: "nearest known times"},
		"a leader without its link":  {offers: []offer{at(1, 10), at(2, 10, led, noSource)}, fault: "unreachable"},
		"a follower without its own": {offers: []offer{at(1, 10, led), at(2, 10, noSource)}, holders: []types.BrokerID{1}},
	} {
		p, fault := choose(c.offers, c.compacted)
		if !slices.Equal(p.holders, c.holders) || !strings.Contains(fault, c.fault) || (fault == "") != (c.fault == "") {
			t.Errorf("%s: holders %v, fault %q", name, p.holders, fault)
		}
	}
}

func TestANodeThatComesBackRepeatsNoChange(t *testing.T) {
	notice := func(topic string, before, at types.Millis, late bool) history.Notice {
		return history.Notice{Kind: history.RecordsDeleted, Topic: topic, Before: before, At: at, Last: at, Late: late, Sizes: map[string]int64{"0": 5}}
	}
	changes := changesOf([]history.Notice{notice("a", 1000, 900_000, true), notice("a", 5000, 7000, false), notice("b", 1000, 900_000, true)})
	if len(changes) != 2 || changes[0].Before != 5000 || changes[1].Topic != "b" {
		t.Errorf("changes: %+v", changes)
	}
}
