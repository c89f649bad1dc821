package kafkareturn

import (
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/status"
)

func TestEntriesAreListedByAdvice(t *testing.T) {
	ret := &meta.Return{Topics: []meta.ReturnTopic{{Name: "doubtful", Replay: &meta.TailReplay{Scope: meta.ReplayReview}},
		{Name: "expired", Replay: &meta.TailReplay{Scope: meta.ReplayNone, Older: true}}, {Name: "output", Replay: &meta.TailReplay{Scope: meta.ReplayNone}}, {Name: "unknown"}}}
	var st status.ReturnStatus
	sortByAdvice(&st, ret, []status.SavedTail{{Topic: "doubtful"}, {Topic: "output"}, {Topic: "unknown"}}, []status.SavedTail{{Topic: "expired"}, {Topic: "output"}})
	var got string
	for _, list := range [][]status.SavedTail{st.Unrecovered, st.Withheld, st.Rewritten, st.ToReview} {
		for _, entry := range list {
			got += entry.Topic + " "
		}
		got += "| "
	}
	if got != "unknown | doubtful | output output | expired | " || !st.Unadvised {
		t.Errorf("%s; unadvised: %t", got, st.Unadvised)
	}
}
