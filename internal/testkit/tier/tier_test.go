package tier

import "testing"

// outcome records how a test would have ended.
type outcome struct {
	testing.TB
	ended string
}

func (o *outcome) end(how string) {
	if o.ended == "" {
		o.ended = how
	}
}

func (o *outcome) Fatalf(string, ...any) { o.end("failed") }
func (o *outcome) Skipf(string, ...any)  { o.end("skipped") }

func TestAMissingProgramFailsOnlyAStrictRun(t *testing.T) {
	for _, c := range []struct{ strict, program, want string }{
		{"", "no-such-program", "skipped"}, {"1", "no-such-program", "failed"}, {"1", "sh", ""},
	} {
		t.Setenv("TIDEMARK_STRICT", c.strict)
		o := &outcome{TB: t}
		Needs(o, c.program)
		if o.ended != c.want {
			t.Errorf("%+v: got %q", c, o.ended)
		}
	}
}
