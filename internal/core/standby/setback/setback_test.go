package setback

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"tidemark/internal/core/standby/restorepoint"
	"tidemark/internal/core/types"
)

const (
	hour types.Millis = 3_600_000
	// now is when the source was lost.
	now = 100 * hour
)

var (
	input     = types.TopicPartition{Topic: "in"}
	changelog = types.TopicPartition{Topic: "app-v2-counts-changelog"}
	output    = types.TopicPartition{Topic: "out"}
)

// survey has all partitions caught up, except for those with a report.
func survey(reports map[types.TopicPartition]Report) Survey {
	s := Survey{ReadAt: now, Partitions: []types.TopicPartition{changelog, input, output}, FetchDelay: 1500, Interval: 2000}
	s.Reports = map[types.TopicPartition]Report{}
	for _, tp := range s.Partitions {
		r, isGiven := reports[tp]
		if !isGiven {
			r = Report{Copied: now - 1000, Fetched: true}
		}
		s.Reports[tp] = r
	}
	return s
}

func since(tp types.TopicPartition, age types.Millis) map[types.TopicPartition]Report {
	return map[types.TopicPartition]Report{tp: {Copied: now - age, Fetched: true}}
}

func TestPlanFindsStalePartitions(t *testing.T) {
	restarted := survey(nil)
	restarted.ReadAt, restarted.Reports = 0, map[types.TopicPartition]Report{input: {Copied: now - hour}}
	idle := survey(since(output, hour))
	idle.ReadAt = now - hour + 1000
	unfetched := survey(map[types.TopicPartition]Report{output: {}})
	before := Progress{Copied: now - 20_000}
	truncated := survey(map[types.TopicPartition]Report{output: {Copied: now - 9000, Fetched: true, Truncated: true}})
	for name, c := range map[string]struct {
		progress Progress
		want     Plan
	}{
		"caught up":                       {Advance(survey(nil)), Plan{}},
		"caught up, then restarted":       {Advance(restarted, Advance(survey(nil))), Plan{}},
		"no commit since the broker died": {Advance(idle), Plan{}},
		"known to lag": {
			Advance(survey(map[types.TopicPartition]Report{output: {Copied: now - 100, Fetched: true, Lags: true}})),
			Plan{Recent: []Stale{{output, now - 100}}},
		},
		"silent": {Advance(survey(since(output, 2000))), Plan{Recent: []Stale{{output, now - 2000}}}},
		"silent, then restarted twice": {
			Advance(restarted, Advance(restarted, Advance(survey(since(output, 2000))))),
			Plan{Recent: []Stale{{output, now - 2000}}},
		},
		"dead":                   {Advance(survey(since(output, hour))), Plan{Old: []Stale{{output, now - hour}}}},
		"never copied":           {Advance(unfetched), Plan{Old: []Stale{{output, 0}}}},
		"created since a survey": {Advance(unfetched, before), Plan{Recent: []Stale{{output, now - 20_000}}}},
		"truncated to a point":   {Advance(truncated, Advance(survey(nil))), Plan{Recent: []Stale{{output, now - 9000}}}},
		"truncated within a fetch's wait": {
			Advance(survey(map[types.TopicPartition]Report{output: {Copied: now - 100, Fetched: true, Truncated: true}})),
			Plan{Recent: []Stale{{output, now - 100}}},
		},
		"truncated after a restart": {
			Advance(survey(map[types.TopicPartition]Report{output: {Truncated: true}}), Advance(survey(nil))),
			Plan{Recent: []Stale{{output, now - restorepoint.MaxRewind}}},
		},
		"on a clock that differs": {Advance(survey(since(output, 2000))).Shifted(5), Plan{Recent: []Stale{{output, now - 1995}}}},
	} {
		if got := c.progress.Plan(); !slices.Equal(got.Recent, c.want.Recent) || !slices.Equal(got.Old, c.want.Old) {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

func TestASetbackAlsoCoversTheFetchesUnderWay(t *testing.T) {
	lagging := survey(map[types.TopicPartition]Report{output: {Copied: now - 100, Fetched: true, Lags: true}})
	if got := Advance(lagging).Plan().Queries(); len(got) != 1 || got[0].At != now-1000 {
		t.Errorf("got %+v", got)
	}
}

func change(group string, to types.Offset) Change {
	return Change{Key: Key{group, input}, From: 500, To: to}
}

func describe(d Decision) string {
	var words []string
	for _, s := range d.Setbacks {
		for _, c := range s.Changes {
			words = append(words, fmt.Sprintf("%s=%d", c.Group, c.To))
		}
	}
	for _, s := range d.Skipped {
		words = append(words, "skips:"+s.Topic)
	}
	for _, name := range d.Unknown {
		words = append(words, "unknown:"+name)
	}
	return strings.Join(words, " ")
}

func TestDecide(t *testing.T) {
	groups := []string{"app", "app-v2", "exact", "other"}
	all := func(to types.Offset) Reading {
		changes := []Change{change("app", to), change("app-v2", to), change("exact", to), change("other", to)}
		return Reading{Known: groups, Changes: changes}
	}
	only := func(c Change) Reading { return Reading{Known: groups, Changes: []Change{c}} }
	recent, wasDown := Plan{Recent: []Stale{{output, now - 5000}}}, all(20)
	wasDown.Age = hour
	dead := Plan{Old: []Stale{{changelog, now - hour}, {output, now - hour}}}
	for name, c := range map[string]struct {
		plan     Plan
		readings [][]Reading
		want     string
	}{
		"all but transactional groups go back": {recent, [][]Reading{{all(200)}}, "app=200 app-v2=200 other=200"},
		"the newest reading counts": {
			recent, [][]Reading{{only(change("app", 190)), only(change("app", 200))}}, "app=200",
		},
		"a node that was down is ignored":    {recent, [][]Reading{{wasDown, only(change("app", 200))}}, "app=200"},
		"a gap in all histories":             {recent, [][]Reading{{wasDown}}, "skips:out"},
		"no history":                         {recent, [][]Reading{nil}, "skips:out"},
		"only the owner of a dead changelog": {dead, [][]Reading{{all(20)}}, "app-v2=20 skips:out"},
		"a dead changelog without history":   {dead, [][]Reading{nil}, "skips:app-v2-counts-changelog skips:out"},
		"a dead output":                      {Plan{Old: dead.Old[1:]}, nil, "skips:out"},
		"both": {
			Plan{Recent: recent.Recent, Old: dead.Old[:1]}, [][]Reading{{all(20)}, {all(200)}}, "app-v2=20 app=200 other=200",
		},
		"not below the log start": {recent, [][]Reading{{only(change("app", 3))}}, "app=10"},
		"not beyond the log end":  {recent, [][]Reading{{only(change("app", 450))}}, ""},
		"a new group":             {recent, [][]Reading{{{Changes: []Change{change("app", -1)}}}}, "app=10"},
		"a group that one node had not read": {
			recent, [][]Reading{{{Changes: []Change{change("app", -1)}, Unknown: []string{"other"}}, {Known: groups}}}, "",
		},
		"an unknown offset": {recent, [][]Reading{{{Unknown: []string{"app", "exact"}}}}, "unknown:app"},
	} {
		evidence := Evidence{
			Readings: c.readings, Groups: groups, Transactional: map[string]bool{"exact": true},
			Logs: map[types.TopicPartition]Range{input: {Start: 10, End: 400}},
		}
		if got := describe(c.plan.Decide(evidence)); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
	if got := describe(dead.Decide(Evidence{Readings: [][]Reading{nil}})); got != "" {
		t.Errorf("without groups: %s", got)
	}
}

func TestOwnerOfAChangelog(t *testing.T) {
	for topic, want := range map[string]string{
		"app-counts-changelog": "app", "changelog__app--orders--default": "app", "apple-counts-changelog": "", "app-orders": "",
	} {
		if got := ownerOf(topic, []string{"ap", "app"}); got != want {
			t.Errorf("%s belongs to %q, want %q", topic, got, want)
		}
	}
}
