package asguest

import (
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

func TestRecordsAreKeptWhileKafkaMayTruncateThemAgain(t *testing.T) {
	for followed, want := range map[types.Offset]types.Offset{0: 0, 10: 10, 16: 10, 17: 10, 18: 18} {
		if got := floorOf(meta.ReturnPartition{Begin: 10, End: 17}, followed); got != want {
			t.Errorf("Kafka has followed to %d: records below %d may be deleted, want %d", followed, got, want)
		}
	}
}
