package source

import (
	"slices"
	"strings"
	"testing"
)

func TestLargeCommitIsSplit(t *testing.T) {
	metadata := strings.Repeat("m", 4000)
	for n, want := range map[int]int{0: 1, 100: 1, 1000: 8} {
		offsets := make([]GroupPosition, n)
		for i := range offsets {
			offsets[i].Partition, offsets[i].Metadata = int32(i), metadata
		}
		if commits := splitCommit("g", offsets); len(commits) != want || !slices.Equal(slices.Concat(commits...), offsets) {
			t.Errorf("%d offsets: %d commits with %d offsets, want %d commits", n, len(commits), len(slices.Concat(commits...)), want)
		}
	}
}
