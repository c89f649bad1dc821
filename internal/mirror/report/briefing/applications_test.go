package briefing

import (
	"slices"
	"testing"

	"tidemark/internal/core/standby/note"
	"tidemark/internal/mirror/status"
)

func TestAFailoversPreviewAsksToStopOnlyWhatTheMirrorShows(t *testing.T) {
	for topic, want := range map[string][]string{"orders": nil, "connections": nil, "dc1-connect-offsets": {"connect"}} {
		var steps []string
		for _, n := range FailoverPlan(status.Status{Partitions: []status.PartitionStatus{{Topic: topic}}}) {
			if n.Severity == note.Before {
				steps = append(steps, n.Code)
			}
		}
		if !slices.Equal(steps, want) {
			t.Errorf("with the topic %s, the steps are %q", topic, steps)
		}
	}
}
