package groupsync

import (
	"strings"
	"testing"

	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/core/types"
)

func TestAnOffsetThatWaitsMakesTheCopyIncomplete(t *testing.T) {
	end := types.Offset(10)
	g := syncerWithLeader(t, func() (types.Offset, error) { return end, nil })
	commit := func(offset types.Offset) {
		t.Helper()
		g.beginRound()
		if err := g.write(t.Context(), "g", groupOffsets{{Topic: "t"}: {Offset: offset}}, 1); err != nil {
			t.Fatal(err)
		}
	}
	commit(20)
	if notes := g.WaitingNotes(); len(notes) != 1 || notes[0].Kind != verdict.Lagging || notes[0].Level != verdict.Pass {
		t.Errorf("before the records have arrived: %+v", notes)
	}
	end = 20
	commit(20)
	if notes := g.WaitingNotes(); notes != nil {
		t.Errorf("after the offset was stored: %+v", notes)
	}
	commit(30)
	g.hasNews("g", groupOffsets{}, 2)
	if notes := g.WaitingNotes(); len(notes) != 1 || !strings.Contains(notes[0].Detail, "has yet to confirm") {
		t.Errorf("after the source has deleted the offset: %+v", notes)
	}
}
