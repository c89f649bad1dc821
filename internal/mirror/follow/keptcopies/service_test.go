package keptcopies

import (
	"slices"
	"testing"

	"tidemark/internal/storage/history"
)

func TestOffsetsOfACopy(t *testing.T) {
	committed := []history.GroupOffset{{Group: "ahead", Offset: 9}, {Group: "same", Offset: 5}, {Group: "new", Offset: 1}}
	recorded := []history.GroupOffset{
		{Group: "ahead", Offset: 7, Metadata: "old"}, {Group: "same", Offset: 5, Metadata: "m"}, {Group: "deleted", Offset: 3},
	}
	want := []history.GroupOffset{committed[0], recorded[1], committed[2], recorded[2]}
	if got := mergeOffsets(committed, recorded); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
