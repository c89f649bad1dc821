package clientplan

import (
	"slices"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/returnplan"
	"tidemark/internal/core/standby/returnplan/returnapi"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
)

func TestACopyThatEndsWithinADayKeepsItsOffsets(t *testing.T) {
	for name, c := range map[string]struct {
		load                     writeback.Load
		isOffered, isRecommended bool
	}{
		"minutes":    {writeback.Load{Backlog: 200, Growth: 0.5}, false, false},
		"hours":      {writeback.Load{Backlog: 3600, Growth: 0.5}, true, false},
		"days":       {writeback.Load{Backlog: 3600, Growth: 0.99}, true, true},
		"never ends": {writeback.Load{Backlog: 200, Growth: 1}, true, true},
	} {
		draft := &returnplan.Draft{Facts: &returnplan.Facts{}, Return: &meta.Return{}}
		tm := timer{draft: draft, parts: []timed{{TopicPartition: types.TopicPartition{Topic: "tallies"}, planned: c.load}}}
		isRecommended := slices.Contains(tm.estimate().toRenumber(), "tallies")
		if isRecommended != c.isRecommended || note.Has(draft.Notes, returnapi.TooSlow) != c.isOffered {
			t.Errorf("%s: recommended is %t, with the notes %v", name, isRecommended, draft.Notes)
		}
	}
}
