package restore

import (
	"testing"

	"tidemark/internal/core/standby/catalog"
	"tidemark/internal/core/standby/restorepoint"
	"tidemark/internal/storage/archive"
)

func TestAMirrorOfTheSameSourceGetsTheTopicsAndTheirPoint(t *testing.T) {
	for source, want := range map[string]string{"east": "new", "another": "old"} {
		point := &archive.Point{Choices: map[string]restorepoint.Choice{"old": {GroupsAt: 7}}}
		point.Cluster.Mirrors = []catalog.Mirror{{Name: "old", SourceClusterID: "east"}}
		point.Topics = []catalog.Topic{{Name: "orders", Mirror: "old"}}
		renameMirror(point, "new", source)
		if origin := point.Topics[0].Origin(); origin != want || point.Choices[origin].GroupsAt != 7 {
			t.Errorf("a mirror of %s: %+v", source, point)
		}
	}
}
