package logcopy

import (
	"slices"
	"testing"

	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/storage/batch"
)

func TestCountCommitted(t *testing.T) {
	l := logOf("a", "", "b").data(1, "c", "d").data(2, "aborted").marker(2, batch.Abort).marker(1, batch.Commit).data(2, "open").data(0, "e")
	got, err := CountCommitted(l.log(), []writeback.Range{{From: 0, To: 10}, {From: 1, To: 4}, {From: 5, To: 9}})
	if want := []writeback.Count{{Records: 5}, {Records: 2}, {}}; err != nil || !slices.Equal(got, want) {
		t.Errorf("got %v, %v", got, err)
	}
	if got, err = CountCommitted(l.log(), []writeback.Range{{From: 4, To: 5}}); err != nil || got[0].Records != 1 {
		t.Errorf("a commit beyond the range: got %v, %v", got, err)
	}
}
