package e2e

import (
	"regexp"
	"strings"
	"testing"

	reports "tidemark/internal/mirror/status"
)

var printedReplay = regexp.MustCompile(`(?m)tidemark (vault replay .*)$`)

// pasteReplays runs each replay that a return's review prints, exactly as it is printed.
func (o *outage) pasteReplays() {
	out, said := o.op.run("mirror", "return", "m", "--status")
	for _, command := range printedReplay.FindAllStringSubmatch(out+said, -1) {
		o.op.try(append(strings.Fields(command[1]), "--yes")...) // one has a placeholder
	}
}

func (o *outage) wantWaiting(waiting, overtaken int64) {
	o.t.Helper()
	var st reports.ReturnStatus
	o.op.json(&st, "mirror", "return", "m", "--status")
	if rows := st.Review.Topics; len(rows) != 1 || rows[0].Waiting != waiting || rows[0].Overtaken != overtaken {
		o.t.Errorf("the review has %+v, want %d waiting and %d overtaken", rows, waiting, overtaken)
	}
	if exported, _ := o.op.run("vault", "export", "--return", "m"); int64(strings.Count(exported, "\n")) != waiting {
		o.t.Errorf("the export has:\n%s", exported)
	}
}

// In each case, a and c change again after the failover, and d after the return.
func TestNoPrintedCommandWritesARecordAfterANewerOneWithItsKey(t *testing.T) {
	t.Parallel()
	const tail, newer = "a=tail b=tail c=tail d=tail", "a=new c="
	for name, c := range map[string]struct {
		flags          string
		overtaken      int64
		pasted, events string
	}{
		"the replay after an append": {"--append t --no-deliver", 3, tail + " " + newer + " d=after b=tail", "a=tail c=tail d=tail"},
		"the delivery of an append":  {"--append t", 2, tail + " " + newer + " b=tail d=tail d=after", "a=tail c=tail"},
		"the replay after a rebuild": {"--rebuild t --no-deliver", 3, newer + " d=after b=tail", "a=tail c=tail d=tail"},
		"the delivery":               {"--rebuild t", 2, newer + " b=tail d=tail d=after", "a=tail c=tail"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o := newOutage(t, nil, "a=0")
			commit(t, o.src.Admin(t), "readers", "t", 1)
			o.failOver()
			writePairs(t, o.src, "t", tail)
			commit(t, o.standby.Admin(t), "readers", "t", int64(writePairs(t, o.standby, "t", newer)))
			o.op.run(strings.Fields("mirror return m --yes " + c.flags)...)
			o.op.args = append(o.op.args[:2], "--bootstrap", o.src.Addr)
			writePairs(t, o.src, "t", "d=after")
			for range 2 {
				o.pasteReplays()
				o.want(o.src, "a=0 "+c.pasted)
				o.wantWaiting(c.overtaken, c.overtaken)
			}
			o.op.run("vault", "replay", "--return", "m", "--waiting", "--only", "t", "--any-order", "--yes")
			o.want(o.src, "a=0 "+c.pasted+" "+c.events)
			o.wantWaiting(0, 0)
		})
	}
}

func TestAReplayByIDKeepsTheOrder(t *testing.T) {
	t.Parallel()
	o := newOutage(t, nil, "a=0")
	o.failOver()
	writePairs(t, o.src, "t", "a=tail b=1 b=2")
	writePairs(t, o.standby, "t", "a=new")
	o.op.run("mirror", "save-tail", "m")
	id, _ := entryOf(t, o.op, "t", "SOURCE_TAIL")
	for range 2 {
		o.op.run("vault", "replay", id, "--yes")
		o.want(o.standby, "a=0 a=new b=1 b=2")
	}
	if _, state := entryOf(t, o.op, "t", "SOURCE_TAIL"); state != "protected" {
		t.Errorf("the entry is %s", state)
	}
}

func TestTheReviewComparesWaitingRecordsWithNewerOnes(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		settings   map[string]string
		mode, want string
	}{
		"appended":  {nil, "--append", "The keys of 2 have changed since."},
		"rebuilt":   {nil, "--rebuild", "The keys of 2 have changed since."},
		"compacted": {map[string]string{"cleanup.policy": "compact"}, "--append", "Compaction would remove 2 in favor of newer values"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o := newOutage(t, c.settings, "a=0")
			commit(t, o.src.Admin(t), "readers", "t", 1)
			o.failOver()
			writePairs(t, o.src, "t", "a=paris b=berlin c=oslo")
			commit(t, o.standby.Admin(t), "readers", "t", int64(writePairs(t, o.standby, "t", "a=rome c=")))
			result, _ := o.op.run("mirror", "return", "m", "--yes", "--no-deliver", c.mode, "t")
			if strings.Count(result, "\n") > 20 || !strings.Contains(result, "mirror return m --status") {
				t.Errorf("the result is:\n%s", result)
			}
			o.op.run("mirror", "wait", "m")
			review, _ := o.op.run("mirror", "return", "m", "--status")
			t.Log(result, review)
			words := strings.Join(strings.Fields(review), " ")
			for _, want := range []string{
				"t: 3 records from 20", c.want, "may miss them: readers.", "key a waits paris newer rome key c waits oslo newer (null)",
			} {
				if !strings.Contains(words, want) {
					t.Errorf("the review lacks %q", want)
				}
			}
			if namesTopic := strings.Contains(review, "--only TOPIC"); namesTopic != (c.settings == nil) {
				t.Errorf("it asks for a decision by topic: %t", namesTopic)
			}
		})
	}
}
