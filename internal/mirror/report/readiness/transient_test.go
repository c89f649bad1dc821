package readiness

import (
	"testing"
	"time"

	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/mirror/status"
)

func TestCheckWaitsForAFirstRead(t *testing.T) {
	for name, c := range map[string]struct {
		reading   verdict.Reading
		failingMs int64
		want      time.Duration
	}{
		"offsets log":        {reading: verdict.Reading{Area: verdict.ExactlyOnce}, want: firstReadWait},
		"new partition":      {reading: verdict.Reading{Area: verdict.Data}, want: fetchWait},
		"already read":       {reading: verdict.Reading{Area: verdict.ExactlyOnce, At: 1}},
		"unreachable source": {reading: verdict.Reading{Area: verdict.ExactlyOnce}, failingMs: 1},
	} {
		check := verdict.Assess(verdict.Evidence{At: 2, Readings: []verdict.Reading{c.reading}})
		st := status.Status{State: status.StateRunning, FailingMs: c.failingMs, Verdict: &check.Verdict}
		if got := TransientWait(&st); got != c.want {
			t.Errorf("%s: the check waits %v, want %v", name, got, c.want)
		}
	}
}
