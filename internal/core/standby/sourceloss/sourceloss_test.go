package sourceloss

import (
	"slices"
	"strings"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

func TestWhichRemovalsAreHeld(t *testing.T) {
	own := map[string]bool{"own1": true, "own2": true}
	for name, c := range map[string]struct {
		missing string
		listing Listing
		held    bool
	}{
		"one of many":                  {"a", Listing{Remaining: 5}, false},
		"the only one":                 {"a", Listing{}, false},
		"a few of a few":               {"a b c", Listing{Remaining: 1}, false},
		"all":                          {"a b", Listing{}, true},
		"all but the mirror's own":     {"a b", Listing{Remaining: 3, OwnRemaining: 3}, true},
		"some of the mirror's own":     {"own1 own2", Listing{OwnMissing: own, Remaining: 2, OwnRemaining: 2}, false},
		"the only user's two":          {"a b", Listing{Subjects: map[string]string{"a": "alice", "b": "alice"}}, false},
		"most of many":                 {"a b c d e f g h i j", Listing{Remaining: 9}, true},
		"half of many":                 {"a b c d e f g h i j", Listing{Remaining: 10}, false},
		"one, with every topic":        {"a", Listing{Wiped: true}, true},
		"one that was held on restart": {"a", Listing{Remaining: 5, Recorded: true}, true},

		"all rights":                      {"a b c d e f g h i j", Listing{AreRights: true}, false},
		"rights held by an older release": {"a b", Listing{AreRights: true, Recorded: true}, false},
		"most rights, with every topic":   {"a b", Listing{AreRights: true, Wiped: true, Remaining: 4, OwnRemaining: 3}, true},
		"one right while topics are lost": {"a", Listing{AreRights: true, Wiped: true, Remaining: 1}, false},
	} {
		c.listing.Missing = strings.Fields(c.missing)
		keep := new(Guard).Decide(c.listing)
		if c.held && len(keep) != len(c.listing.Missing) || !c.held && len(keep) > 0 {
			t.Errorf("%s: keeps %v", name, keep)
		}
	}
}

func TestHeldItemsStayUntilRestoredOrAccepted(t *testing.T) {
	var g Guard
	step := func(missing string, remaining int, want ...string) {
		t.Helper()
		keep := g.Decide(Listing{Missing: strings.Fields(missing), Remaining: remaining, Recorded: len(g.Held()) > 0})
		if !slices.Equal(g.Held(), want) || len(keep) != len(want) {
			t.Fatalf("without %s: holds %v and keeps %v, want %v", missing, g.Held(), keep, want)
		}
	}
	step("a b c d", 0, "a", "b", "c", "d")
	step("c d", 2, "c", "d")   // the source is being repaired
	step("a c d", 1, "c", "d") // an ordinary deletion meanwhile
	g.Accept([]string{"c", "b"})
	step("c d", 1, "d")
	if n := g.Withdraw(); n != 1 {
		t.Errorf("%d accepted items were not removed", n)
	}
	step("c d", 1, "c", "d")
	step("", 2)
}

func TestVanished(t *testing.T) {
	before := Topics{"a": types.TopicID{1}, "b": types.TopicID{2}}
	for name, c := range map[string]struct {
		now  Topics
		want int
	}{
		"one deleted":   {Topics{"b": types.TopicID{2}}, 0},
		"empty":         {nil, 2},
		"all recreated": {Topics{"a": types.TopicID{3}, "b": types.TopicID{4}}, 2},
		"without ids":   {Topics{"a": {}}, 0},
	} {
		if got := Vanished(before, c.now); got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}

func TestTopicsDeletedBeforeALossStayKeptCopies(t *testing.T) {
	gone := &meta.PartitionRecord{Mirror: &meta.MirrorState{State: meta.MirrorFailed, Reason: "SOURCE_TOPIC_GONE: deleted"}}
	loss := &meta.SourceLoss{DeletedBefore: []string{"old"}}
	if !IsKept(nil, "t", gone) || !IsKept(loss, "old", gone) || IsKept(loss, "t", gone) {
		t.Error("only a topic that disappeared with the loss is not a kept copy")
	}
	gone.Mirror.Reason = "TOPIC_ID_MISMATCH: recreated"
	if IsKept(nil, "t", gone) || !IsOrphan(gone) {
		t.Error("a recreated topic is an orphan, but not a kept copy")
	}
}
