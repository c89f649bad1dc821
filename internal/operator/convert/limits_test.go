package convert

import (
	"strings"
	"testing"
)

func TestLimitsAreComparedWithTheSegments(t *testing.T) {
	for l, want := range map[limits]string{
		{mappings: 65530, files: 100_000}: "",
		{mappings: 1200, files: 100_000}:  "vm.max_map_count is above 4000",
		{mappings: 65530, files: 1024}:    "more than 2500 open files",
	} {
		got := strings.Join(l.shortfalls(1500), "; ")
		if !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("%+v: %q", l, got)
		}
	}
}
