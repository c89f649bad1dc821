package cmdenv

import (
	"strings"
	"testing"
	"unicode/utf8"
)

func TestTableFitsAndLosesNothing(t *testing.T) {
	long := strings.TrimSpace(strings.Repeat("the source is unreachable ", 20))
	table := Table{Columns: []string{"GROUP", "DETAIL", "LAG"}, Rows: [][]string{{"g\x1b[31m\nx", long, "7"}, {"h", "ok", "0"}}}
	var narrow, wide strings.Builder
	if table.Write(&narrow, false) != nil || table.Write(&wide, true) != nil {
		t.Fatal("write failed")
	}
	for _, line := range strings.Split(narrow.String(), "\n") {
		if utf8.RuneCountInString(line) > Width {
			t.Errorf("too wide: %s", line)
		}
	}
	for _, out := range []string{narrow.String(), wide.String()} {
		if !strings.Contains(strings.Join(strings.Fields(out), " "), long) || !strings.Contains(out, `g\x1b[31m\nx`) {
			t.Errorf("printed:\n%s", out)
		}
	}
	if n := strings.Count(wide.String(), "\n"); n != 3 {
		t.Errorf("-o wide has %d lines, want one per row", n)
	}
}
