package eventlog

import (
	"log/slog"
	"testing"

	"tidemark/internal/mirror/status"
)

func TestLastRunsOutliveARestartAndLaterEvents(t *testing.T) {
	j := New(1, nil, [][]byte{[]byte(`{"kind":"DRILL","mirror":"m","at":7}`)}, nil)
	for range 2 * journalMax {
		j.Add(slog.New(slog.DiscardHandler), status.Event{Kind: VerifyDone, Mirror: "m", At: 9})
	}
	if drill, verify, other := j.LastRun("m", Drill), j.LastRun("m", VerifyDone), j.LastRun("other", Drill); drill != 7 ||
		verify != 9 || other != 0 {
		t.Error(drill, verify, other)
	}
}
