package replay

import (
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/vault"
)

func TestAKeptTailsEndAppliesOnlyToItsOwnLog(t *testing.T) {
	kept, other := types.TopicID{1}, types.TopicID{2}
	for name, c := range map[string]struct {
		change func(*Request)
		want   types.Offset
	}{
		"the same log":                  {func(*Request) {}, 9},
		"a damaged note":                {func(r *Request) { r.Entry.AtKafka = nil }, 9},
		"another partition":             {func(r *Request) { r.Partition = 1 }, 0},
		"a recreated topic":             {func(r *Request) { r.TopicID = other }, 0},
		"a topic that a return rebuilt": {func(r *Request) { r.TopicID, r.Divergence.TopicID = other, other }, 0},
	} {
		r := Request{Topic: "t", TopicID: kept, TailEnd: 9, Divergence: &meta.Divergence{TopicID: kept}}
		r.Entry = vault.Entry{Topic: "t", Cause: vault.CauseSourceTail, AtKafka: &vault.AtKafka{TopicID: kept}}
		c.change(&r)
		if got := r.tailEndHere(); got != c.want {
			t.Errorf("%s: the tail ends at %d, want %d", name, got, c.want)
		}
	}
}

// An aborted append of release 0.10.0 can have left the first tail, and the next return continues that append.
func TestAnEarlierKeptTailDoesNotSupersedeALaterOne(t *testing.T) {
	id := types.TopicID{1}
	r, held := keyedTail(t, "b=1", "b=1") // the first tail has b=0
	r.Entry.Cause, r.Entry.AtKafka = vault.CauseSourceTail, &vault.AtKafka{TopicID: id}
	r.TopicID, r.Deliver, r.TailEnd, r.ReturnEnd = id, true, 3, 3
	r.Divergence = &meta.Divergence{TopicID: id, Offset: 1}
	if got, out := appended(t, r, held); got != "b=1" {
		t.Errorf("the replay writes %q: %+v", got, out)
	}
}
