package mirror

import (
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/replica"
	"tidemark/internal/core/timeline"
	"tidemark/internal/core/types"
)

// A log that Kafka has followed is kept whole, whether its partition was mirrored or added during the stay.
func TestFollowedLogIsKept(t *testing.T) {
	promoted := timeline.List{timeline.Root("B", testTopic), {ID: "own", FirstEpoch: 8, FirstOffset: 20}}
	for _, list := range []timeline.List{promoted, timeline.FreshRoot("added")} {
		rec, own, pol := onA(list)
		rec, _ = CloseForSwitchover(&rec, meta.Fence{ClusterID: "B", StartID: "return"})
		rec = MarkFollowed(&rec)
		kafka, request := ofKIP(nil), StartRequest{Mirror: "m", StartID: "s"}
		plan, err := DryRun(&rec, pol, kafka, own, func(o types.Offset) types.Offset { return o },
			func(replica.Request) (replica.Reply, error) { return replica.Reply{Kind: replica.AnswerData}, nil })
		if r := Judge(&rec, request, pol, kafka, &plan); err != nil || r.Reason != "" || plan.Takes() {
			t.Fatalf("%v: plan %+v, refusal %v, error %v", list, plan, r, err)
		}
		adopted, a := AdoptStart(&rec, request, pol, kafka, own, 1)
		last, _ := adopted.Timelines.Last()
		if a.Refused.Reason != "" || !adopted.Timelines.Equal(plan.Theirs) || last.FirstEpoch != 9 || last.FirstOffset != 25 {
			t.Fatalf("%v: adopted %v (%v), planned %v", list, adopted.Timelines, a, plan.Theirs)
		}
		if got := listFor(&adopted, pol, kafka, own); !got.Equal(adopted.Timelines) {
			t.Errorf("%v: the next session sees %v", list, got)
		}
		made, err := promotionRecord(&adopted, PromoteRequest{Own: own}, storedFacts(adopted.Mirror, nil))
		if _, _, isKnown := Missing(made); err != nil || !isKnown {
			t.Errorf("%v: a failover before the first fetch does not know its loss: %+v, %v", list, made, err)
		}
		again := adopted.Clone()
		again.Timelines, _ = again.Timelines.Extend(timeline.Entry{ID: "second", FirstEpoch: 80, FirstOffset: 30})
		if got := listAtStart(&again, pol, kafka, own); !got.Equal(adopted.Timelines) || len(again.Timelines.SinceKafka()) != 2 {
			t.Errorf("%v: a rollback of a second failover sees %v", list, got)
		}

		again.Mirror.Before, again.Timelines = again.Timelines, adopted.Timelines
		if HasJustFollowed(&again) {
			t.Errorf("%v: that rollback counts as complete before its first fetch", list)
		}

		reopened, _ := Reopen(&rec, "return")
		if got := listAtStart(&reopened, pol, kafka, own); len(got) != 1 || !got.BeginsAtKafka() {
			t.Errorf("%v: Kafka still shares %v with a reopened log", list, got)
		}
		kafka.ClusterID = "C"
		for _, r := range []*meta.PartitionRecord{&rec, &adopted} {
			if got := listAtStart(r, pol, kafka, own); timeline.Compare(r.Timelines, got).Shared != 0 {
				t.Errorf("%v: another Kafka shares %v", list, got)
			}
		}
	}
}
