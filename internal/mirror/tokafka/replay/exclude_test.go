package replay

import (
	"bytes"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// chosen returns the offsets that a request would replay.
func chosen(t *testing.T, r *Request) string {
	t.Helper()
	var out bytes.Buffer
	if err := Export(t.Context(), *r, &out); err != nil {
		t.Fatal(err)
	}
	var offsets []string
	for _, m := range regexp.MustCompile(`"offset":(\d+)`).FindAllStringSubmatch(out.String(), -1) {
		offsets = append(offsets, m[1])
	}
	return strings.Join(offsets, " ")
}

func TestOnlyLaterCommitsCountAsNewer(t *testing.T) {
	r := entry(t, "p", "d1", "c1", "d1", "d2", "p", "c1", "a2", "p")
	r.CommittedFrom = 6
	if got := chosen(t, r); got != "3 8" {
		t.Errorf("it replays %q", got)
	}
	if out, err := Count(t.Context(), *r); err != nil || out.Older != 3 || isComplete(out) {
		t.Errorf("%+v, %v", out, err)
	}
}

func TestExclusions(t *testing.T) {
	list := func(text string) func(*Exclusions) error {
		return func(x *Exclusions) error { return x.AddList(strings.NewReader(text)) }
	}
	for name, c := range map[string]struct {
		add       func(*Exclusions) error
		want      string
		unmatched []string
	}{
		"time": {add: func(x *Exclusions) error { return x.AddTime("1970-01-01T01:00:00.001+01:00..1") }},
		"other time": {add: func(x *Exclusions) error {
			return x.AddTime("2..3")
		}, want: "0 1 2 4", unmatched: []string{"2..3"}},
		"producer":       {add: func(x *Exclusions) error { x.AddProducer(1); return nil }, want: "0 2 4"},
		"no idempotence": {add: func(x *Exclusions) error { x.AddProducer(-1); return nil }, want: "1"},
		"offsets":        {add: list("\ufefft:0:1-2\r\n\r\nt:0:2\nt:1:0"), want: "0 4", unmatched: []string{"t:1:0"}},
		"exported":       {add: list(`{"topic":"t","partition":0,"offset":4,"timestamp":1}`), want: "0 1 2"},
		"recreated topic": {add: list(`{"topic":"t","partition":0,"offset":4,"timestamp":2}`), want: "0 1 2 4",
			unmatched: []string{"t:0:4"}},
	} {
		r := entry(t, "p", "d1", "p", "c1", "p")
		r.Entry.Topic, r.Exclude = "t", NewExclusions()
		err := c.add(r.Exclude)
		if got := chosen(t, r); err != nil || got != c.want || !slices.Equal(r.Exclude.Unmatched(), c.unmatched) {
			t.Errorf("%s: it replays %q, and %q match nothing: %v", name, got, r.Exclude.Unmatched(), err)
		}
	}
	for _, text := range []string{"", "\n", "t:0", "t:0:2-1", "t:0:99999999999999999999", `{"offset":1}`, `{"topic":`} {
		if list(text)(NewExclusions()) == nil {
			t.Errorf("the list %q is accepted", text)
		}
	}
}
