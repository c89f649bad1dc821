package clientplan

import (
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/returnplan"
	"tidemark/internal/core/standby/returnplan/returnapi"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
)

func TestRenumberingIsOfferedOnlyForASlowCopy(t *testing.T) {
	for name, c := range map[string]struct {
		load      writeback.Load
		isOffered bool
	}{
		"minutes":    {writeback.Load{Backlog: 200, Growth: 0.5}, false},
		"hours":      {writeback.Load{Backlog: 3600, Growth: 0.5}, true},
		"days":       {writeback.Load{Backlog: 3600, Growth: 0.99}, true},
		"never ends": {writeback.Load{Backlog: 200, Growth: 1}, true},
	} {
		draft := &returnplan.Draft{Facts: &returnplan.Facts{}, Return: &meta.Return{}}
		tm := timer{draft: draft, parts: []timed{{TopicPartition: types.TopicPartition{Topic: "tallies"}, planned: c.load}}}
		tm.estimate()
		if note.Has(draft.Notes, returnapi.TooSlow) != c.isOffered {
			t.Errorf("%s: the notes are %v", name, draft.Notes)
		}
	}
}
