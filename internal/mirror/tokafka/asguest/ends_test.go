package asguest

import (
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

func TestRecordsAreKeptWhileKafkaMayTruncateThemAgain(t *testing.T) {
	for followed, want := range map[types.Offset]types.Offset{0: 0, 10: 10, 16: 10, 17: 10, 18: 18} {
		topic := &meta.ReturnTopic{Mode: meta.ModeTruncate, Partitions: []meta.ReturnPartition{{Begin: 10, End: 17}}}
		if got := floorOf(&meta.Return{}, topic, 0, followed); got != want {
			t.Errorf("Kafka has followed to %d: records below %d may be deleted, want %d", followed, got, want)
		}
	}
}

func TestTheEndOfADeletedPredecessorKeepsNoRecords(t *testing.T) {
	topic := &meta.ReturnTopic{Mode: meta.ModeRebuild, Partitions: []meta.ReturnPartition{{End: 1_000_000}}}
	if got := floorOf(&meta.Return{}, topic, 0, 5); got != 5 {
		t.Errorf("records below %d may be deleted, want 5", got)
	}
}
