package mirror

import (
	"slices"
	"testing"

	"tidemark/internal/core/types"
)

// A fetch that is waiting at the source when the mirror is paused still returns, and its records are not appended.
func TestResponseAfterAPauseDoesNotLowerTheConsistentPoint(t *testing.T) {
	var seen [2]Sightings
	point := func() []types.Offset {
		parts := make([]TxnFacts, len(seen))
		for i := range parts {
			parts[i] = TxnFacts{
				TopicPartition: types.TopicPartition{Topic: "t", Partition: int32(i)}, End: 3, CompleteAt: -1,
				Ends: []TxnEnd{{Producer: 1, Epoch: 1, First: 1, Last: 1, At: 2, Commit: true}},
			}
			parts[i].Refine(&seen[i])
		}
		cuts, refusal := cutsOf(parts)
		if refusal != nil {
			t.Fatal(refusal)
		}
		return cuts
	}
	for i := range seen {
		seen[i].Saw(10, 11, 1)
		seen[i].Saw(100, 101, 2)
		seen[i].Saw(102, 103, 3)
		seen[i].Still(110)
	}
	previewed := point()
	seen[1].Saw(112, 115, 4)
	if promoted := point(); !slices.Equal(previewed, []types.Offset{3, 3}) || !slices.Equal(promoted, previewed) {
		t.Errorf("the preview has %v and the failover %v, want [3 3]", previewed, promoted)
	}
}
