package verdict

import (
	"strings"
	"testing"

	"tidemark/internal/core/types"
)

func healthy() Evidence {
	e := Evidence{Mirror: "m", At: 100_000, RPO: 30_000, MaxAge: 5000, Partitions: []Partition{{Name: "t-0", SeenAt: 99_900, Age: 100}}}
	for _, area := range []Area{Topics, Settings, Groups} {
		e.Syncs = append(e.Syncs, Sync{Area: area, LastSuccess: 99_000, MaxAge: 5000})
	}
	return e
}

func TestAssess(t *testing.T) {
	moved := func(age types.Millis) func(*Evidence) {
		return func(e *Evidence) {
			e.Partitions[0].Moving, e.Partitions[0].Doubt, e.Partitions[0].Age = true, "moved", age
		}
	}
	note := func(n Note) func(*Evidence) { return func(e *Evidence) { e.Notes = []Note{n} } }
	unread := func(area Area) func(*Evidence) {
		return func(e *Evidence) { e.Readings = []Reading{{Area: area, What: "x", At: -1}} }
	}
	for name, c := range map[string]struct {
		change        func(*Evidence)
		want          State
		ready, blocks bool
		says          string
	}{
		"healthy":         {func(*Evidence) {}, Complete, true, false, ""},
		"no partition":    {func(e *Evidence) { e.Partitions = nil }, Unknown, false, true, "no partition"},
		"never fetched":   {func(e *Evidence) { e.Partitions[0].SeenAt = -1 }, Unknown, false, true, "nothing has been fetched"},
		"stale offsets":   {func(e *Evidence) { e.Partitions[0].Age = 25_000 }, Unknown, false, true, "25 s old"},
		"leader moved":    {moved(500), Unknown, true, true, "moved"},
		"leader missing":  {moved(25_000), Unknown, false, true, "moved"},
		"lost head":       {func(e *Evidence) { e.Partitions[0].BelowStart = 100 }, Incomplete, false, true, "100 records below"},
		"chosen head":     {func(e *Evidence) { e.Partitions[0].Omitted = 7 }, Complete, true, false, "7 older records"},
		"lag within RPO":  {func(e *Evidence) { e.Partitions[0].Behind = 1 }, Incomplete, true, false, "1 record behind"},
		"lag beyond RPO":  {func(e *Evidence) { e.Partitions[0].Behind, e.Partitions[0].BehindMs = 2, 31_000 }, Incomplete, false, false, "31 s"},
		"late deletion":   {func(e *Evidence) { e.Partitions[0].PendingDeletion = 30 }, Incomplete, true, false, "30 records deleted at the source"},
		"offline":         {func(e *Evidence) { e.Partitions[0].Unavailable, e.Syncs = "NO_LEADER", nil }, Incomplete, false, true, "unavailable here"},
		"recreated":       {func(e *Evidence) { e.Partitions[0].Recreated = true }, Incomplete, false, true, "recreated"},
		"sync never ran":  {func(e *Evidence) { e.Syncs = e.Syncs[:2] }, Unknown, false, true, "no sync has succeeded"},
		"sync stale":      {func(e *Evidence) { e.Syncs[1].LastSuccess = 50_000 }, Unknown, false, true, "50 s old"},
		"one node's sync": {func(e *Evidence) { e.Syncs = append(e.Syncs, Sync{Area: Groups, Error: "a\x1b\nb"}) }, Unknown, false, true, "failed: a b"},
		"retry in RPO":    {failedSync(80_000, true), Unknown, true, true, "being retried"},
		"retry past RPO":  {failedSync(60_000, true), Unknown, false, true, "failed: x"},
		"sync denied":     {failedSync(99_000, false), Unknown, false, true, "failed: x"},
		"missing topic":   {note(Note{Area: Topics, Level: Fail, Detail: "x"}), Incomplete, false, true, "x"},
		"hidden topics":   {note(Note{Area: Topics, Level: Warn, Kind: Hidden, Detail: "x"}), Unknown, true, false, "x"},
		"unread ACLs":     {unread(ACLs), Unknown, true, true, "waiting to read x"},
		"new partition":   {unread(Data), Unknown, true, true, "waiting to read x"},
		"open listener":   {note(Note{Area: Listeners, Level: Fail}), Complete, false, false, ""},
	} {
		e := healthy()
		c.change(&e)
		got := Assess(e)
		v := got.Verdict
		if _, blocks := v.Blocker(); v.State != c.want || got.Ready != c.ready || blocks != c.blocks ||
			(len(v.Notes) > 0) != (c.says != "") || c.says != "" && !strings.Contains(v.Notes[0].Detail, c.says) {
			t.Errorf("%s: ready %v, %+v", name, got.Ready, v)
		}
	}
}

func failedSync(lastSuccess types.Millis, retrying bool) func(*Evidence) {
	return func(e *Evidence) {
		e.Syncs = append(e.Syncs, Sync{Area: Groups, LastSuccess: lastSuccess, Error: "x", Retrying: retrying})
	}
}

func TestNothingPassesWithoutEvidence(t *testing.T) {
	got := Assess(Evidence{})
	for _, item := range got.Items {
		if item.Level == Pass {
			t.Errorf("%+v", item)
		}
	}
	if len(got.Items) != len(areas) || got.Verdict.AsOf != -1 || Assess(healthy()).Verdict.AsOf != 99_000 {
		t.Errorf("%+v", got)
	}
}

func TestASyncIsEvidenceOnlyForTheTimeAtWhichItBegan(t *testing.T) {
	e := healthy()
	e.Syncs[2].Began = 60_000
	if v := Assess(e).Verdict; v.AsOf != 60_000 || v.State != Complete {
		t.Errorf("after a slow round, the verdict is %+v", v)
	}
}

func TestTheOldestReadingDatesTheVerdict(t *testing.T) {
	e := healthy()
	e.Readings = []Reading{{Area: ACLs, At: 91_000}, {Area: ExactlyOnce, At: 99_500}}
	if v := Assess(e).Verdict; v.AsOf != 91_000 || v.State != Complete {
		t.Errorf("the verdict is %+v", v)
	}
}
