package kafkareturn

import (
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/status"
)

func TestEntriesAreListedByAdvice(t *testing.T) {
	advice := map[string]meta.TailReplay{
		"doubtful": {Scope: meta.ReplayReview}, "expired": {Scope: meta.ReplayNone, Older: true}, "output": {Scope: meta.ReplayNone},
	}
	var st status.ReturnStatus
	sortByAdvice(&st, advice, []status.SavedTail{{Entry: "doubtful"}, {Entry: "output"}, {Entry: "unknown"}},
		[]status.SavedTail{{Entry: "expired"}, {Entry: "output"}})
	var got string
	for _, list := range [][]status.SavedTail{st.Unrecovered, st.Withheld, st.Rewritten, st.ToReview} {
		for _, entry := range list {
			got += entry.Entry + " "
		}
		got += "| "
	}
	if got != "unknown | doubtful | output | expired output | " || !st.Unadvised {
		t.Errorf("%s; unadvised: %t", got, st.Unadvised)
	}
}
