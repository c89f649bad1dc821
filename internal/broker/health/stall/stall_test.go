package stall

import (
	"context"
	"log/slog"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// history runs a probe that takes the given seconds in turn, and then none. It returns the changes of readiness.
func history(t *testing.T, dir string, seconds ...int) (changes string) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
		defer cancel()
		probe := Probe{Dir: dir, Run: func(context.Context) {
			if len(seconds) > 0 {
				time.Sleep(time.Duration(seconds[0])*time.Second + time.Millisecond)
				seconds = seconds[1:]
			}
		}}
		var states []string
		new(Watch).Run(ctx, []Probe{probe}, func(s State) {
			states = append(states, map[bool]string{true: "ready", false: "stalled"}[s.Err() == nil])
		}, slog.New(slog.DiscardHandler))
		changes = strings.Join(slices.Compact(states), " ")
	})
	return changes
}

func TestReadinessDoesNotFlap(t *testing.T) {
	for name, c := range map[string]struct {
		dir     string
		seconds []int
		want    string
	}{
		"a slow disk":             {"d", []int{7, 7, 7, 7, 7}, "ready"},
		"a hung disk":             {"d", []int{0, 120}, "ready stalled ready"},
		"a disk around the limit": {"d", []int{9, 5, 5, 5, 5, 9, 0, 0, 9}, "ready stalled ready"},
		"the metadata store":      {"", []int{30}, "ready stalled ready"},
	} {
		if got := history(t, c.dir, c.seconds...); got != c.want {
			t.Errorf("%s: the node was %s, want %s", name, got, c.want)
		}
	}
}

func TestTheProbeLeavesNoFile(t *testing.T) {
	disk := &Disk{Dir: t.TempDir()}
	defer disk.Close()
	disk.Write(t.Context())
	if left, err := os.ReadDir(disk.Dir); err != nil || len(left) > 0 || disk.file == nil {
		t.Errorf("the directory has %v (%v), and the probe's file is %v", left, err, disk.file)
	}
}
