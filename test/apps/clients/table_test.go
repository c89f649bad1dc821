//go:build kafka

package clients

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"text/tabwriter"
	"time"
)

// result is what one move did to the steady applications.
type result struct {
	command time.Duration
	// resumed has those that continued, with the time since the command began.
	resumed map[*app]time.Duration
	tail    int
	// The counts are by application.
	skipped, duplicates, failedSends map[string]int
}

var (
	rows    []string
	results = map[string][]*result{}
)

func record(t *testing.T, row string, r *result) {
	if results[row] == nil {
		rows = append(rows, row)
	}
	results[row] = append(results[row], r)
	var times []string
	for _, a := range slices.SortedFunc(maps.Keys(r.resumed), func(a, b *app) int { return cmp.Compare(r.resumed[a], r.resumed[b]) }) {
		times = append(times, fmt.Sprintf("%s %.1f", a.name, r.resumed[a].Seconds()))
	}
	t.Logf("%s: the command took %.1f s, and %d continued, after these seconds: %s", row, r.command.Seconds(), len(times), strings.Join(times, ", "))
	t.Logf("lost tail %d, skipped %v, duplicates %v, failed sends %v", r.tail, nonzero(r.skipped), nonzero(r.duplicates), nonzero(r.failedSends))
}

func nonzero(counts map[string]int) map[string]int {
	maps.DeleteFunc(counts, func(_ string, n int) bool { return n == 0 })
	return counts
}

// TestMain prints the table after the last run.
func TestMain(m *testing.M) {
	code := m.Run()
	w := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	if len(rows) > 0 {
		fmt.Fprintln(w, "EVENT\tCONTINUED\tSECONDS, MEDIAN CLIENT\tSECONDS, LAST CLIENT\tCONSUMERS THAT SKIPPED")
	}
	for _, row := range rows {
		var continued, median, last, skipped []string
		for _, r := range results[row] {
			continued, skipped = append(continued, fmt.Sprint(len(r.resumed))), append(skipped, fmt.Sprint(len(nonzero(r.skipped))))
			if times := slices.Sorted(maps.Values(r.resumed)); len(times) > 0 {
				median = append(median, fmt.Sprintf("%.1f", times[len(times)/2].Seconds()))
				last = append(last, fmt.Sprintf("%.1f", times[len(times)-1].Seconds()))
			}
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\n", row, strings.Join(continued, " "), strings.Join(median, " "), strings.Join(last, " "), strings.Join(skipped, " "))
	}
	_ = w.Flush()
	os.Exit(code)
}
