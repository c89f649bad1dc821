package replay

import (
	"strings"
	"testing"
)

func TestAnExcerptShowsWhereValuesDiffer(t *testing.T) {
	schema := strings.Repeat("s", 500)
	older, newer := []byte(schema+`"version":1}`+schema), []byte(schema+`"version":2}`+schema)
	got := excerpt(older, firstDifference(older, newer))
	if !strings.Contains(got, `"version":1`) || len([]rune(got)) > excerptBytes+2 {
		t.Errorf("got %q", got)
	}
	for want, value := range map[string][]byte{"(null)": nil, "(empty)": {}, "··é·[2J": []byte("\x00\xffé\x1b[2J")} {
		if got := excerpt(value, 0); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
