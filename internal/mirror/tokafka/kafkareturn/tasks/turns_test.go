package tasks

import (
	"testing"

	"tidemark/internal/core/types"
)

func TestAPartitionThatIsOutrunDoesNotMakeATaskEndless(t *testing.T) {
	part := &turn{}
	s := &schedule{job: &job{report: Report{Results: make([]Result, 1)}}, unsettled: map[*turn]bool{part: true}}
	for n := range types.Offset(3) {
		if len(s.unsettled) == 0 {
			t.Fatalf("it is settled after %d turns", n)
		}
		s.endTurn(t.Context(), part, Result{IsUnfinished: true, Copied: 10 + 10*n, End: 30 + 20*n, UncopiedEpoch: types.LeaderEpoch(1 + n)})
	}
	if got := s.job.report.Results[0]; len(s.unsettled) > 0 || got.IsUnfinished || got.UncopiedEpoch != 1 {
		t.Errorf("after the offset that it had at first, its result is %+v", got)
	}
}
