package mirrorcmd

import (
	"fmt"
	"strings"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/outcome"
	"tidemark/internal/core/standby/returnplan/findings"
	"tidemark/internal/core/standby/returnplan/returnapi"
	"tidemark/internal/mirror/report/briefing"
	"tidemark/internal/mirror/report/situation"
	"tidemark/internal/mirror/status"
	"tidemark/internal/operator/cli/cmdenv"
)

type printer func(named, cmdenv.Streams) error

func (p printer) text(t *testing.T, output string) string {
	var out strings.Builder
	if err := p(named{Name: "dr", Target: cmdenv.Target{Output: output}}, cmdenv.Streams{Out: &out, Err: &out}); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

// requireScreen checks the size of the default output, and that it has some texts in order.
func (p printer) requireScreen(t *testing.T, texts ...string) {
	t.Helper()
	text := p.text(t, "table")
	for i, line := range strings.Split(text, "\n") {
		if i > 24 || len(line) > cmdenv.Width {
			t.Fatalf("line %d does not fit:\n%s", i+1, text)
		}
	}
	rest := strings.Join(strings.Fields(text), " ")
	for _, want := range texts {
		_, after, found := strings.Cut(rest, want)
		if !found {
			t.Fatalf("%q is missing or out of order:\n%s", want, text)
		}
		rest = after
	}
}

func returnPreview(p status.ReturnPlan) printer {
	return func(n named, s cmdenv.Streams) error {
		return (&mirrorReturnCmd{named: n, DryRun: true}).printPlan(s, p)
	}
}

func report(notes []note.Note) printer {
	return func(n named, s cmdenv.Streams) error { return n.Report(s, notes, nil, nil) }
}

func topicName(i int) string { return fmt.Sprintf("production.payments.events-%04d", i) }

// planAfterCrash has a tail, a group and a client for each topic.
func planAfterCrash(topics int, blocked bool) status.ReturnPlan {
	p := status.ReturnPlan{Plan: "abc", Difference: &outcome.Difference{}}
	var notes, blockers note.List
	notes.Add(note.Warning.Of("verification-off").Says("Verification is off."))
	for i := range topics {
		t := status.ReturnTopicPlan{Topic: topicName(i), Mode: meta.ModeAppend, TailRecords: 21, Compacted: true}
		if i == topics-1 { // its group skips older records, which no replay delivers
			t.TailRecords = 0
		}
		if i%2 == 0 {
			t.Mode = meta.ModeRebuild
			p.Difference.Changes = append(p.Difference.Changes, outcome.Change{
				Kind: outcome.KindNewerLeave, Topic: t.Topic, Offsets: 2,
			})
			notes.AddFor(note.Later.Of("replay").Asks("Replay"), t.Topic)
		}
		p.Topics = append(p.Topics, t)
		p.GroupEffects = append(p.GroupEffects, meta.GroupEffect{
			Group: fmt.Sprint("group-", i), Topic: t.Topic, Skips: 21, Repeats: 1,
		})
		notes.AddFor(findings.Restart.Explains("Reason %d", i%3), fmt.Sprint("client-", i))
		notes.AddFor(note.Before.Of("pause-operator").Asks("Pause it for"), t.Topic)
		if blocked {
			p.Plan = ""
			blockers.Add(note.Blocker.Of("rejected").Says("Kafka rejects %s.", t.Topic))
		}
	}
	p.Message, p.Blockers, p.Findings = notes.Messages(), blockers.Messages(), append(notes, blockers...).Gathered()
	p.Findings = briefing.ReturnPlan(p)
	return p
}

func TestAReturnsPreviewFitsOneScreen(t *testing.T) {
	for _, n := range []int{4, 4000} {
		never := fmt.Sprintf("LOSS: These groups will never read 21 records of %s: group-%d.", topicName(n-1), n-1)
		recommended := returnPreview(status.ReturnPlan{
			Blockers: []string{"Choose."}, Recommendation: new(planAfterCrash(n, false)),
		})
		recommended.requireScreen(t, "The plan abc", "DELETES", never, fmt.Sprintf("LOSS: Kafka loses up to %d records", n), "WARNING:",
			"Step 1:", "tidemark mirror return dr --plan abc", "restart these clients at Kafka: client-0")
		blocked := returnPreview(planAfterCrash(n, true))
		blocked.requireScreen(t, "BLOCKED: Kafka rejects "+topicName(0), fmt.Sprintf("BLOCKED: There are %d more", n-1), never)
		if !strings.Contains(recommended.text(t, "wide"), fmt.Sprint("client-", n-1)) ||
			strings.Count(blocked.text(t, "wide"), "Kafka rejects") != n {
			t.Errorf("-o wide does not have all %d clients and blockers", n)
		}
	}
}

func TestAPreviewNamesTheTopicsThatItDeletes(t *testing.T) {
	for topics, want := range map[int]string{40: topicName(38) + ".", 42: " more (see -o wide)."} {
		text := strings.Join(strings.Fields(returnPreview(planAfterCrash(topics, false)).text(t, "table")), " ")
		_, list, _ := strings.Cut(text, "It DELETES")
		if end := strings.Index(list, ". "); end < 0 || !strings.HasSuffix(list[:end+1], want) {
			t.Errorf("the list of %d topics does not end with %q: %s", topics/2, want, text)
		}
	}
}

func TestRestoresAndResultsFitOneScreen(t *testing.T) {
	for _, n := range []int{4, 4000} {
		atSource := status.SourceRestorePlan{At: 1, Plan: "abc", Difference: &outcome.Difference{}}
		rebuild := status.Rebuild{Difference: &outcome.Difference{}}
		done := status.ReturnStatus{Mirror: "dr", Phase: meta.ReturnDone, Bootstrap: []string{"kafka:9092"}}
		stored := meta.Return{Phase: meta.ReturnDone}
		var here status.Restore
		var review status.Review
		for i := range n {
			name := topicName(i)
			atSource.Topics = append(atSource.Topics, status.SourceRestoreTopic{Topic: name, Mode: "replace"})
			atSource.Difference.Changes = append(atSource.Difference.Changes, outcome.Change{
				Kind: outcome.KindNewerLeave, Topic: name, Offsets: 1,
			},
				outcome.Change{Kind: outcome.KindSetting, Topic: name, Text: fmt.Sprint("segment.ms: 1 -> ", i)})
			here.Topics, rebuild.Topics = append(here.Topics, status.RestoredTopic{Topic: name}), append(rebuild.Topics,
				status.RebuiltTopic{Topic: name})
			rebuild.Difference.Changes = append(rebuild.Difference.Changes, outcome.Change{
				Kind: outcome.KindExpire, Topic: name, Offsets: 1,
			})
			tail := status.SavedTail{Topic: name, Records: 1}
			review.Entries = append(review.Entries, status.ReviewEntry{SavedTail: tail, Reason: returnapi.WaitsUndelivered})
			findings.Record(&stored, findings.Restart.About(fmt.Sprint("client-", i)))
		}
		done.Findings, done.Review = findings.Recorded(&stored), situation.NewReview(&done, review, nil)
		report(briefing.SourceRestorePlan(atSource)).requireScreen(t, "DELETES", fmt.Sprintf("LOSS: Kafka loses up to %d records", n))
		report(briefing.Restore(here)).requireScreen(t, topicName(0))
		report(briefing.Rebuild(rebuild)).requireScreen(t, "LOSS:", fmt.Sprintf("up to %d records", n))
		report(briefing.Return(done)).requireScreen(t, fmt.Sprintf("WARNING: The vault has %d records", n), "Step 1:", "client-0",
			"Step 2:", "tidemark vault replay")
	}
}

func TestUnrankedMessagesAreAllShown(t *testing.T) {
	messages := []string{"One.", "Two.", "Three.", "Four.", "Five."}
	plan := status.ReturnPlan{Blockers: []string{"No."}, Message: messages}
	plan.Findings = briefing.ReturnPlan(plan)
	returnPreview(plan).requireScreen(t, "BLOCKED: No.", "One.", "Two.", "Three.", "Four.", "Five.")
	report(briefing.Return(status.ReturnStatus{Message: messages})).requireScreen(t, messages...)
	report(briefing.Promotion(status.Status{Message: messages}, false)).requireScreen(t, messages...)
}

func TestAClientsNameStaysText(t *testing.T) {
	report([]note.Note{findings.Restart.About("a\nLOSS: \x1b[2J")}).requireScreen(t, `a\nLOSS: \x1b[2J`)
}

func TestTheVaultListHasOneRowForAllCopies(t *testing.T) {
	entries := []nodeEntry{{Node: 1}, {Node: 1}, {Node: 2}}
	entries[0].ID, entries[1].ID, entries[2].ID, entries[0].Damaged = "a", "b", "a", "checksum"
	if rows := briefVaultTable(entries).Rows; len(rows) != 2 || !strings.HasSuffix(fmt.Sprint(rows[0]), " 1,2 DAMAGED]") {
		t.Errorf("got %q", rows)
	}
}
