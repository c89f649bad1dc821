package kafkareturn

import (
	"slices"
	"testing"

	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
)

func TestUnreplayedTails(t *testing.T) {
	tail := func(entry string, partition int32, from, to types.Offset, replayed bool) savedTail {
		return savedTail{
			SavedTail: status.SavedTail{Topic: "t", Partition: partition, From: from, To: to, Entry: entry}, Replayed: replayed,
		}
	}
	var got []string
	for _, left := range unreplayed([]savedTail{
		tail("early save", 0, 10, 12, true), tail("whole", 0, 10, 20, false), tail("whole", 0, 10, 20, false), tail("after an abort", 0, 30, 31, false),
		tail("replayed elsewhere", 1, 5, 9, false), tail("replayed elsewhere", 1, 5, 9, true),
	}) {
		got = append(got, left.Entry)
	}
	if want := []string{"whole", "after an abort"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
