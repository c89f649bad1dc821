package log

import "testing"

// A timeline truncation stops at the log start even if the histories diverged below it. A transaction
// that was open there may be unknown to the new timeline, which then has no marker for it.
func TestTimelineTruncationAtTheLogStartForgetsOpenTransactions(t *testing.T) {
	l, _ := mustOpen(t, options(memFS(t)))
	follow(t, l, spec{base: 0, n: 5, epoch: 3, pid: 7, txn: true, ts: 999_000}, spec{base: 5, epoch: 3})
	l.SetHighWatermark(6)
	if _, err := l.DeleteRecords(5); err != nil {
		t.Fatal(err)
	}
	if _, err := l.Cut(5, CutReason{Cause: CauseTimeline}); err != nil {
		t.Fatal(err)
	}
	follow(t, l, spec{base: 5, n: 3, epoch: 1})
	l.SetHighWatermark(8)
	if v := l.View(); v.LastStable != 8 {
		t.Errorf("the last stable offset is %d, want 8", v.LastStable)
	}
}
