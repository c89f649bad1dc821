//go:build kafka

package clients

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"text/tabwriter"
	"time"
)

// shortestPause is longer than the usual time between two records of a busy application's partition.
const shortestPause = 500 * time.Millisecond

type period struct{ from, to time.Time }

// progress records when an application stood still on one of its partitions.
type progress struct {
	last   [partitions]time.Time
	pauses []period
}

// note records that a value has been handled. Each partition's times must not fall.
func (p *progress) note(value string, at time.Time) {
	partition, _ := parseValue(value)
	if last := p.last[partition]; !last.IsZero() && at.Sub(last) > shortestPause {
		p.pauses = append(p.pauses, period{last, at})
	}
	p.last[partition] = at
}

// movedSince reports whether every partition has had a record after a time.
func (p *progress) movedSince(since time.Time) bool {
	return !slices.ContainsFunc(p.last[:], since.After)
}

// longest returns the longest pause that overlaps a period.
func (p *progress) longest(within period) (longest time.Duration) {
	for _, pause := range p.pauses {
		if pause.to.After(within.from) && pause.from.Before(within.to) {
			longest = max(longest, pause.to.Sub(pause.from))
		}
	}
	return longest
}

// pauseTable has each application's longest pause in a move: its median over the moves, and its maximum.
func pauseTable(byApplication map[string]*progress, switchovers, returns []period) string {
	var text strings.Builder
	w := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "PAUSE IN SECONDS\tSWITCHOVER, MEDIAN\tMAXIMUM\tRETURN, MEDIAN\tMAXIMUM")
	for _, name := range slices.Sorted(maps.Keys(byApplication)) {
		fmt.Fprint(w, name)
		for _, moves := range [][]period{switchovers, returns} {
			var seconds []float64
			for _, move := range moves {
				seconds = append(seconds, byApplication[name].longest(move).Seconds())
			}
			slices.Sort(seconds)
			fmt.Fprintf(w, "\t%.1f\t%.1f", seconds[len(seconds)/2], slices.Max(seconds))
		}
		fmt.Fprintln(w)
	}
	_ = w.Flush()
	return text.String()
}
