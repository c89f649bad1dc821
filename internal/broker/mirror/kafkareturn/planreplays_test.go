package kafkareturn

import (
	"fmt"
	"testing"

	"tidemark/internal/broker/mirror/status"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

func TestAdviceForTwoTailsOfATopic(t *testing.T) {
	all, none, review := &meta.TailReplay{Scope: meta.ReplayAll}, &meta.TailReplay{Scope: meta.ReplayNone, Rewritten: []types.ProducerID{7}}, &meta.TailReplay{Scope: meta.ReplayReview}
	for _, c := range []struct {
		a, b *meta.TailReplay
		want string
	}{{none, nil, "none [7]"}, {nil, all, "all []"}, {none, none, "none [7]"}, {none, all, "part [7]"}, {all, review, "review []"}} {
		if got := mergeReplays(c.a, c.b); fmt.Sprint(got.Scope, " ", got.Rewritten) != c.want {
			t.Errorf("%+v and %+v: %+v, want %s", c.a, c.b, got, c.want)
		}
	}
}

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
