package mirror

import (
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/replica"
	"tidemark/internal/core/timeline"
	"tidemark/internal/core/types"
)

// TestDryRunCutsWhereTheLogDoes: a cut within a batch takes the whole batch, but the log
// doesn't end below its log start for it: nothing is left then, and no gap is seen to a
// source that begins at the same offset (R1, R28).
func TestDryRunCutsWhereTheLogDoes(t *testing.T) {
	list := timeline.List{{ID: "root"}}
	batches := func(o types.Offset) types.Offset { return o - o%4 } // of four records
	f := func(name string, start, end, want types.Offset) {
		t.Helper()
		rec, own, pol := onA(list)
		own.LogStart = start
		own.History.TruncateFromStart(start)
		agrees := func(r replica.Request) (replica.Reply, error) {
			if r.Offset > end {
				return replica.Reply{Kind: replica.AnswerDiverging, Diverging: replica.EpochEnd{Epoch: 2, End: end}, LogStart: start}, nil
			}
			return replica.Reply{Kind: replica.AnswerData, LogStart: start}, nil
		}
		s := Source{ClusterID: "B", TopicID: testTopic, LeaderEpoch: 70, LogStart: start, LogEnd: 30, Timelines: list}
		plan, err := DryRun(&rec, pol, s, own, batches, agrees)
		if err != nil {
			t.Fatal(err)
		}
		if len(plan.Cuts) != 1 || plan.CutAt != want || plan.Cuts[0].From != want || plan.Cuts[0].To != 25 || plan.Gap {
			t.Errorf("%s: cut at %d, gap %v, %+v; expected a cut at %d", name, plan.CutAt, plan.Gap, plan.Cuts, want)
		}
	}
	f("above the batch that holds the log start", 6, 10, 8)
	f("within it", 6, 7, 6)
	f("at the log start", 6, 6, 6)
}

func TestAMirrorNeedsAPlanToTruncateItsOwnTimeline(t *testing.T) {
	rec := &meta.PartitionRecord{
		Timelines:  timeline.List{{ID: "root"}, {ID: "ours", FirstEpoch: 10}, {ID: "theirs", FirstEpoch: 20}},
		Promotions: []meta.PromotionRecord{{PromotedEpoch: 10}},
		Mirror:     &meta.MirrorState{Copied: true},
	}
	for cut, want := range map[PlannedCut]Reason{
		{First: 0, Last: 9}: "", {First: 0, Last: 10}: PlanRequired, {First: 19, Last: 25}: PlanRequired, {First: 20, Last: 25}: "",
	} {
		plan := Plan{ID: "p", Cuts: []PlannedCut{cut}}
		if got := plan.Consent(rec, StartRequest{}, Rules{}).Reason; got != want {
			t.Errorf("epochs %d to %d: %q, want %q", cut.First, cut.Last, got, want)
		}
		if got := plan.Consent(rec, StartRequest{PlanID: "p"}, Rules{}).Reason; got != "" {
			t.Errorf("epochs %d to %d with the plan: %q", cut.First, cut.Last, got)
		}
	}
}

func TestTheOriginalPrimaryNeedsAPlanToTruncateTheFirstTimeline(t *testing.T) {
	for _, original := range []bool{true, false} {
		rec, own, pol := onA(timeline.List{{ID: "root"}})
		want := PlanRequired
		if !original {
			rec.Writable, rec.Mirror, want = false, &meta.MirrorState{Name: "m", StartID: "first", Copied: true}, ""
		}
		promoted := timeline.List{{ID: "root"}, {ID: "B", FirstEpoch: 70, FirstOffset: 25}}
		b := Source{ClusterID: "B", TopicID: testTopic, LeaderEpoch: 70, LogEnd: 30, Timelines: promoted}
		rec, adoption := AdoptStart(&rec, StartRequest{Mirror: "back", StartID: "s"}, pol, b, own, 1)
		if adoption.Refused.Reason != "" {
			t.Fatal(adoption.Refused)
		}
		rec = withFacts(&rec, Facts{Copied: true})
		toThird := Plan{ID: "p", Cuts: []PlannedCut{{From: 20, To: 30, First: 8, Last: 70}}}
		if got := toThird.Consent(&rec, StartRequest{}, Rules{}).Reason; got != want {
			t.Errorf("original primary %t: %q, want %q", original, got, want)
		}
	}
}
