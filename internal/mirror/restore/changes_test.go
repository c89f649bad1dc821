package restore

import (
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
)

func TestOnlyTheChangesThatARestoreHasUndoneAreMarked(t *testing.T) {
	ret := &meta.Return{
		Phase: meta.ReturnDone, StartedAt: 50, Topics: []meta.ReturnTopic{{Name: "new"}},
		ToSource: &meta.ToSource{At: 20, Replaced: []meta.ReplacedTopic{{Name: "earlier", At: 10}}},
	}
	cases := []struct {
		topic    string
		at, want types.Millis
	}{{"new", 15, 0}, {"earlier", 16, 10}, {"new", 21, 20}, {"other", 22, 0}, {"earlier", 40, 0}, {"new", 60, 0}}
	var changes []status.DestructiveChange
	for _, c := range cases {
		changes = append(changes, status.DestructiveChange{Topic: c.topic, At: c.at, Before: c.at - 1})
	}
	markRestored(changes, ret)
	for i, c := range cases {
		if changes[i].RestoredTo != c.want {
			t.Errorf("%+v is restored to %d", c, changes[i].RestoredTo)
		}
	}
}
