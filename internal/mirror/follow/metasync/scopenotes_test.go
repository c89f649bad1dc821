package metasync

import (
	"slices"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/protocol/source"
)

func TestTheCheckWarnsOfTopicsWithoutIDs(t *testing.T) {
	filter, err := mirrorconfig.NewFilter(&meta.MirrorRecord{Topics: ".*"})
	if err != nil {
		t.Fatal(err)
	}
	for id, want := range map[types.TopicID]bool{{}: true, {1}: false} {
		md := &source.Metadata{Topics: []source.Topic{{Name: "orders", ID: id, Partitions: make([]source.Partition, 1)}}}
		notes := scopeNotes("m", md, filter, func(string) bool { return false })
		if slices.ContainsFunc(notes, func(n verdict.Note) bool { return n.ID == "no-topic-ids" }) != want {
			t.Errorf("with the id %v, the notes are %v", id, notes)
		}
	}
}
