package setback

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"tidemark/internal/core/types"
)

const (
	hour types.Millis = 3_600_000
	// now is when the source was lost.
	now = 100 * hour
)

var (
	input  = types.TopicPartition{Topic: "in"}
	output = types.TopicPartition{Topic: "out"}
)

// survey has an input that is caught up.
func survey(out Report) Survey {
	return Survey{
		ReadAt: now, Partitions: []types.TopicPartition{input, output}, FetchDelay: 1500,
		Reports: map[types.TopicPartition]Report{input: {Copied: now}, output: out},
	}
}

func confirmed(out Report, sourceEnd types.Offset) Survey {
	s := survey(out)
	s.Confirm(output, 100, sourceEnd, now)
	return s
}

func TestPlanFindsStalePartitions(t *testing.T) {
	restarted := Survey{Partitions: []types.TopicPartition{input, output}, FetchDelay: 1500}
	idle := survey(Report{Copied: now - hour})
	idle.ReadAt = now - hour
	caughtUp, silent := Advance(survey(Report{Copied: now})), Advance(survey(Report{Copied: now - 2000}))
	recent := func(age types.Millis) Plan { return Plan{Recent: []Stale{{output, now - age}}} }
	for name, c := range map[string]struct{ got, want Plan }{
		"caught up":                       {survey(Report{Copied: now}).Plan(), Plan{}},
		"caught up, then restarted":       {restarted.Plan(caughtUp), Plan{}},
		"no commit since the broker died": {idle.Plan(), Plan{}},
		"silent within a fetch's wait":    {survey(Report{Copied: now - 100}).Plan(), recent(100)},
		"confirmed by its end offset":     {confirmed(Report{Copied: now - hour}, 100).Plan(), Plan{}},
		"past its end offset":             {confirmed(Report{Copied: now - 100}, 90).Plan(), Plan{}},
		"short of its end offset":         {confirmed(Report{Copied: now - 100}, 101).Plan(), recent(100)},
		"longer than the source's log":    {confirmed(Report{Copied: now - 9000}, 90).Plan(), recent(9000)},
		"silent, then restarted twice":    {restarted.Plan(Advance(restarted, silent)), recent(2000)},
		"dead":                            {survey(Report{Copied: now - hour}).Plan(), Plan{Old: []Stale{{output, now - hour}}}},
		"never copied":                    {survey(Report{}).Plan(), Plan{Old: []Stale{{output, 0}}}},
		"created since a survey":          {survey(Report{}).Plan(Progress{Copied: now - 20_000}), recent(20_000)},
		"truncated to a point":            {survey(Report{Copied: now - 9000, Truncated: true}).Plan(caughtUp), recent(9000)},
		"truncated at an unknown time":    {survey(Report{Truncated: true}).Plan(caughtUp), Plan{Old: []Stale{{output, 0}}}},
		"on a clock that differs":         {restarted.Plan(silent.Shifted(5)), recent(1995)},
	} {
		if !slices.Equal(c.got.Recent, c.want.Recent) || !slices.Equal(c.got.Old, c.want.Old) {
			t.Errorf("%s: got %+v, want %+v", name, c.got, c.want)
		}
	}
}

func change(group string, to types.Offset) Change {
	return Change{Key: Key{group, input}, From: 300, To: to}
}

func describe(s Setback) string {
	var words []string
	for _, c := range s.Changes {
		words = append(words, fmt.Sprintf("%s=%d", c.Group, c.To))
	}
	return strings.Join(words, " ")
}

// requireDecision compares "SAFE", or "SAFE or BRIEF" if the operator must choose.
func requireDecision(t *testing.T, name string, p Plan, e Evidence, want string) {
	t.Helper()
	e.Exempt = map[string]bool{"exact": true}
	if e.Logs == nil {
		e.Logs = map[types.TopicPartition]Range{input: {Start: 10, End: 400}}
	}
	d := p.Decide(e)
	got := describe(d.Safe)
	if d.NeedsChoice() {
		got += " or " + describe(d.Brief)
	}
	if got != want {
		t.Errorf("%s: got %q, want %q", name, got, want)
	}
}

func TestGroupsGoBackToWhatWasCopied(t *testing.T) {
	app := Key{"app", input}
	only := func(changes ...Change) Reading { return Reading{Known: []string{"app", "exact"}, Changes: changes} }
	recent, wasDown := Plan{ReadAt: now, Recent: []Stale{{output, now - 5000}}}, only(change("app", 20))
	wasDown.Age = hour
	dead := Plan{ReadAt: now, Old: []Stale{{output, now - hour}}}
	both := Plan{ReadAt: now, Old: dead.Old, Recent: []Stale{{input, now - 5000}}}
	added := Reading{Changes: []Change{{Key: app, From: 300, To: -1, First: 250}}}
	for name, c := range map[string]struct {
		plan     Plan
		readings [][]Reading
		want     string
	}{
		"all but transactional groups go back": {recent, [][]Reading{{only(change("app", 200), change("exact", 200))}}, "app=200"},
		"the newest reading counts":            {recent, [][]Reading{{only(change("app", 190)), only(change("app", 200))}}, "app=200"},
		"a node that was down is ignored":      {recent, [][]Reading{{wasDown, only(change("app", 200))}}, "app=200"},
		"a gap in all histories":               {recent, [][]Reading{{wasDown}}, "app=20 or "},
		"no history":                           {recent, [][]Reading{nil}, "app=10 or "},
		"an undated offset":                    {recent, [][]Reading{{{Undated: []Key{app, {"exact", input}}}}}, "app=10 or "},
		"a long lag":                           {dead, [][]Reading{{only(change("app", 20))}}, "app=20 or "},
		"a long lag without commits":           {dead, [][]Reading{{only()}}, ""},
		"a long and a short lag": {
			both, [][]Reading{{only(change("app", 20))}, {only(change("app", 200))}}, "app=20 or app=200",
		},
		"not below the log start":            {recent, [][]Reading{{only(change("app", 3))}}, "app=10"},
		"not beyond the log end":             {recent, [][]Reading{{only(Change{Key: app, From: 500, To: 450})}}, ""},
		"a new group":                        {recent, [][]Reading{{added}}, "app=250"},
		"a group that one node had not read": {recent, [][]Reading{{added, {Undated: []Key{app}}, only()}}, ""},
	} {
		requireDecision(t, name, c.plan, Evidence{Readings: c.readings, Latest: []Latest{{Key: app, Offset: 300}}}, c.want)
	}
	wasEmpty := map[types.TopicPartition]Range{input: {Start: 10, End: 400, EmptyUntil: now - 5000}}
	requireDecision(t, "a new group on an empty log", recent, Evidence{Readings: [][]Reading{{added}}, Logs: wasEmpty}, "app=10")
}

func TestGroupsThatWereInUseHereGetTheSourcesOffsets(t *testing.T) {
	app := Key{"app", input}
	active := []Latest{{Key: app, Offset: 290, IsActive: true}, {Key: app, Offset: 300, IsActive: true}}
	for name, c := range map[string]struct {
		local  Local
		latest []Latest
		want   string
	}{
		"ahead":                           {Local{Offset: 350}, active, "app=300"},
		"ahead only of one node":          {Local{Offset: 300}, active, ""},
		"ahead of a group that has moved": {Local{Offset: 350}, []Latest{{Key: app, Offset: 300}}, "app=300 or "},
		"members at the source's offset":  {Local{Offset: 300, HasMembers: true}, active, "app=300"},
		"members with a lower offset":     {Local{Offset: 50, HasMembers: true}, active, "app=50"},
		"members with an old copy":        {Local{Offset: 50, HasMembers: true, IsCopy: true}, active, "app=300"},
		"members without an offset":       {Local{Offset: -1, HasMembers: true}, active, "app=300"},
	} {
		c.local.Key = app
		requireDecision(t, name, Plan{}, Evidence{Local: []Local{c.local}, Latest: c.latest}, c.want)
	}
}
