package soak

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// series lists what is sampled. A series may rise by a tenth and its slack, which covers the phase of
// segment rolls, expiry and requests in progress.
var series = [...]struct {
	name  string
	slack float64
}{
	{"resident-MiB", 10}, {"heap-MiB", 1}, {"goroutines", 0}, {"descriptors", 0}, {"metric-lines", 0}, {"meta-keys", 0},
	{"meta-KiB", 0}, {"meta-db-KiB", 256}, {"vault-KiB", 32}, {"history-KiB", 256}, {"logs-KiB", 256}, {"files", 0},
	{"disk-KiB", 4096},
}

// periods is the number of equal parts of a run. The first is the warm-up, and the second sets the level.
const periods = 5

type sample struct {
	at     time.Duration
	values [len(series)]float64
}

func (s sample) String() string {
	line := fmt.Sprintf("%7s", s.at.Round(time.Second))
	for i, v := range s.values {
		line += fmt.Sprintf(" %*.1f", len(series[i].name), v)
	}
	return line
}

// medians returns the median of every series in each period, dated with the period's end.
func medians(samples []sample, length time.Duration) (result [periods]sample, err error) {
	for p := range result {
		result[p].at = length * time.Duration(p+1) / periods
		for i := range series {
			var values []float64
			for _, s := range samples {
				if min(int(s.at*periods/length), periods-1) == p {
					values = append(values, s.values[i])
				}
			}
			if len(values) < 5 {
				return result, fmt.Errorf("only %d samples in the period that ends at %s", len(values), result[p].at)
			}
			slices.Sort(values)
			result[p].values[i] = values[len(values)/2]
		}
	}
	return result, nil
}

// growth describes each series that exceeds its level in a later period, or that measured nothing.
func growth(levels [periods]sample) (problems []string) {
	for i, s := range series {
		level := levels[1].values[i]
		if level == 0 {
			problems = append(problems, s.name+" is zero: the workload does not exercise it")
			continue
		}
		for _, later := range levels[2:] {
			if later.values[i] > level*1.1+s.slack {
				problems = append(problems, fmt.Sprintf("%s does not level off: %.1f until %s, %.1f until %s", s.name, level, levels[1].at, later.values[i], later.at))
				break
			}
		}
	}
	return problems
}

// growthSinceHalfTime describes each series that ends more than a fifth above its middle period.
func growthSinceHalfTime(levels [periods]sample) (problems []string) {
	half, end := levels[periods/2], levels[periods-1]
	for i, s := range series {
		if end.values[i] > half.values[i]*1.2 {
			problems = append(problems,
				fmt.Sprintf("%s has grown from %.1f to %.1f", s.name, half.values[i], end.values[i]))
		}
	}
	return problems
}

func TestGrowthSinceHalfTimeIsFound(t *testing.T) {
	for end, problems := range map[float64]int{11_900: 0, 12_100: len(series)} {
		var levels [periods]sample
		for i := range series {
			levels[periods/2].values[i], levels[periods-1].values[i] = 10_000, end
		}
		if got := growthSinceHalfTime(levels); len(got) != problems {
			t.Errorf("with %g at the end: %q", end, got)
		}
	}
}

func TestGrowthIsFound(t *testing.T) {
	for name, c := range map[string]struct {
		goroutines func(minute int) int
		want       string
	}{
		"warm-up":  {func(m int) int { return 100 + 20*min(m, 10) }, ""},
		"sawtooth": {func(m int) int { return 100 + 50*(m%4) }, ""},
		"leak":     {func(m int) int { return 100 + m }, "goroutines does not level off"},
		"late":     {func(m int) int { return 100 + 2*max(m-40, 0) }, "goroutines does not level off"},
		"absent":   {func(int) int { return 0 }, "goroutines is zero"},
	} {
		samples := make([]sample, 60)
		for m := range samples {
			samples[m].at = time.Duration(m) * time.Minute
			for i, s := range series {
				if samples[m].values[i] = 1; s.name == "goroutines" {
					samples[m].values[i] = float64(c.goroutines(m))
				}
			}
		}
		levels, err := medians(samples, time.Hour)
		if got := strings.Join(growth(levels), "\n"); err != nil || !strings.HasPrefix(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s: %q, %v; want %q", name, got, err, c.want)
		}
	}
}
