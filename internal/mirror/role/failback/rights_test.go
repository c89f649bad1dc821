package failback

import (
	"testing"

	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
)

func TestAPartitionThatIsOnlyFencedHasNotFailedBack(t *testing.T) {
	fenced := core.FenceForStart(&meta.PartitionRecord{Writable: true}, core.StartRequest{})
	if hasFailedBack(&fenced) {
		t.Error("a fenced partition leaves the stay, although it can become writable again")
	}
	fenced.Mirror.State = meta.MirrorMirroring
	if !hasFailedBack(&fenced) {
		t.Error("a mirrored partition stays in the stay")
	}
}
