package applications

import (
	"context"
	"slices"
	"strings"
	"testing"

	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
)

// pipeline has the application "first" from a to b, and "second" from b to c. Neither has used its idle topic
// since the chosen time. The output of "hidden" cannot be seen, and "plain" uses no transactions.
type pipeline struct{}

func (pipeline) AllCommits(context.Context) []writeback.OffsetCommit {
	return []writeback.OffsetCommit{{Producer: 1, Group: "first", Topic: "a"}, {Producer: 1, Group: "first", Topic: "idle-input"},
		{Producer: 2, Group: "second", Topic: "b"}, {Producer: 3, Group: "hidden", Topic: "d"}}
}

func (p pipeline) Commits(ctx context.Context, groups []string) []writeback.OffsetCommit {
	return slices.DeleteFunc(p.AllCommits(ctx), func(c writeback.OffsetCommit) bool { return !slices.Contains(groups, c.Group) })
}

func (pipeline) Outputs(id types.ProducerID) []string {
	return map[types.ProducerID][]string{1: {"b"}, 2: {"c", "idle-output"}, 4: {"a", "e"}}[id]
}

func (pipeline) Topic(_ context.Context, name string) (Topic, error) {
	producers := map[string][]types.ProducerID{"a": {4}, "b": {1}, "c": {2}, "e": {4}}
	moved := map[string][]string{"a": {"first", "plain"}, "b": {"second"}, "d": {"hidden"}, "e": {"plain"}}
	return Topic{Name: name, Writers: writeback.TailWriters{Producers: producers[name]}, Moved: moved[name]}, nil
}

func TestFind(t *testing.T) {
	for _, c := range []struct{ restored, unmirrored, missing, harmed string }{
		{restored: "a", missing: "b c", harmed: "b c"},
		{restored: "c", missing: "a b", harmed: "a b"},
		{restored: "a b c"},
		{restored: "a b c", unmirrored: "second", harmed: "b"},
		{restored: "e idle-input idle-output"},
		{restored: "d", harmed: "d"},
	} {
		var restored []Topic
		for name := range strings.FieldsSeq(c.restored) {
			topic, _ := pipeline{}.Topic(t.Context(), name)
			restored = append(restored, topic)
		}
		found, err := Find(t.Context(), pipeline{}, restored)
		var harmed []string
		for _, change := range found.Splits(func(group string) bool { return group != c.unmirrored }) {
			harmed = append(harmed, change.Topic)
		}
		slices.Sort(harmed)
		if err != nil || strings.Join(found.Missing, " ") != c.missing || strings.Join(slices.Compact(harmed), " ") != c.harmed {
			t.Errorf("%+v: %v are missing and %v harmed: %v", c, found.Missing, harmed, err)
		}
	}
}
