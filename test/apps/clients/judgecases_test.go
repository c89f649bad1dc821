//go:build kafka

package clients

import (
	"testing"
	"time"
)

func TestJudgeFindsEachFault(t *testing.T) {
	moved := time.Now()
	whole := map[string]int{"0.0": 1, "1.1": 1, "2.2": 1}
	for name, c := range map[string]struct {
		outcome      outcome
		ended        time.Duration
		counts       map[string]int
		faults, tail int
	}{
		"committed":            {stored, time.Second, whole, 0, 0},
		"in doubt":             {unknown, 0, whole, 0, 0},
		"repeated":             {dropped, time.Second, whole, 1, 0},
		"second half":          {stored, time.Second, map[string]int{"1.1": 1, "2.2": 1}, 1, 0},
		"duplicate":            {stored, time.Second, map[string]int{"0.0": 2, "1.1": 1, "2.2": 1}, 1, 0},
		"lost after the move":  {stored, time.Second, nil, 1, 0},
		"lost before the move": {stored, -time.Second, nil, 0, 1},
	} {
		w := &write{values: []string{"0.0", "1.1", "2.2"}, outcome: c.outcome, ended: moved.Add(c.ended)}
		if got := judgeWrites([]*write{w}, c.counts, true, moved); len(got.faults) != c.faults || got.tail != c.tail {
			t.Errorf("%s: %+v", name, got)
		}
	}
	feed := &[partitions][]string{{"0.0", "0.1", "0.2", "0.3", "0.4"}}
	if got := judgeReads(map[string]time.Time{"0.1": moved, "0.3": moved}, feed); got.skipped != 1 || got.unread != 1 {
		t.Errorf("reads: %+v", got)
	}
	if got := judgeCounts(&[partitions][]string{{"0.2", "0.2", "0.6"}}, feed); len(got.faults) != 2 {
		t.Errorf("counts too high: %+v", got)
	}
	if got := judgeCounts(&[partitions][]string{{"0.2", "0.4"}}, feed); len(got.faults) != 0 || got.unread != 1 {
		t.Errorf("counts too low: %+v", got)
	}
}
