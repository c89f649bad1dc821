package mirror

import (
	"encoding/json"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"tidemark/internal/core/epoch"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/replica"
	"tidemark/internal/core/replica/modellog"
	"tidemark/internal/core/timeline"
	"tidemark/internal/core/types"
	"tidemark/internal/testkit/vectors"
)

type vectorRun struct {
	Epoch  types.LeaderEpoch
	Origin string
	From   types.Offset
	To     types.Offset
}

type vectorSide struct {
	Records []vectorRun
	History [][2]int64
	LogEnd  types.Offset `json:"log_end"`
}

type lmleVector struct {
	ID, Kind, Title string
	Tags            []string

	// resync
	LMLE        types.LeaderEpoch `json:"last_mirrored_leader_epoch"`
	LogStart    types.Offset      `json:"log_start"`
	Destination vectorSide
	Source      vectorSide

	// may_start
	ISR       []types.BrokerID
	Truncated []types.BrokerID
	MinISR    int `json:"min_isr"`

	// epoch_bump, adoption, promotion
	LocalLeaderEpoch  types.LeaderEpoch  `json:"local_leader_epoch"`
	LastBatchEpoch    types.LeaderEpoch  `json:"last_batch_epoch"`
	LastListEpoch     *types.LeaderEpoch `json:"last_list_epoch"`
	SourceLeaderEpoch types.LeaderEpoch  `json:"source_leader_epoch"`
	SourceList        timeline.List      `json:"source_list"`
	PromotionStep     int32              `json:"promotion_step"`
	LogEnd            types.Offset       `json:"log_end"`
	HighWatermark     types.Offset       `json:"high_watermark"`

	// first_cut
	Applied timeline.List
	Record  timeline.List
	History [][2]int64

	Expect json.RawMessage
}

func expect[T any](t *testing.T, v *lmleVector) T {
	t.Helper()
	var out T
	if err := json.Unmarshal(v.Expect, &out); err != nil {
		t.Fatal(err)
	}
	return out
}

// TestVectorMirrorLMLE runs mirror_lmle.json.
func TestVectorMirrorLMLE(t *testing.T) {
	kinds := map[string]func(*testing.T, *lmleVector){
		"resync": resync, "may_start": mayStart, "epoch_bump": epochBump, "adoption": adoption, "promotion": promotion, "first_cut": firstCut,
	}
	for _, v := range vectors.Load[lmleVector](t, "mirror_lmle") {
		t.Run(v.ID, func(t *testing.T) {
			run, ok := kinds[v.Kind]
			if !ok {
				t.Fatalf("unknown kind %s", v.Kind)
			}
			run(t, &v)
		})
	}
}

func historyOf(t *testing.T, pairs [][2]int64) epoch.History {
	t.Helper()
	var entries []epoch.Entry
	for _, p := range pairs {
		entries = append(entries, epoch.Entry{Epoch: types.LeaderEpoch(p[0]), Start: types.Offset(p[1])})
	}
	h, err := epoch.FromEntries(entries)
	if err != nil {
		t.Fatal(err)
	}
	return h
}

func (s *vectorSide) log(t *testing.T, start types.Offset) modellog.Log {
	t.Helper()
	l := modellog.Log{Start: start, End: s.LogEnd, HighWatermark: s.LogEnd, History: historyOf(t, s.History)}
	for _, r := range s.Records {
		for o := r.From; o < r.To; o++ {
			l.Records = append(l.Records, modellog.Record{Offset: o, Epoch: r.Epoch, Tag: r.Origin})
		}
	}
	return l
}

type resyncExpect struct {
	LMLETruncateTo   types.Offset `json:"lmle_truncate_to"`
	HistoryAfterLMLE [][2]int64   `json:"history_after_lmle"`
	TruncationPoint  types.Offset `json:"truncation_point"`
	RecordsRemoved   int64        `json:"records_removed"`
	FinalLogEnd      types.Offset `json:"final_log_end"`
	Without          []int64      `json:"diverged_offsets_without_lmle"`
	Stuck            bool         `json:"stuck_without_lmle"`
}

// resync fails back to a source that reports only its last mirrored leader epoch: listAtStart and FirstCut
// truncate above that epoch, and the follower's fetches do the rest. The result must be the source's log.
func resync(t *testing.T, v *lmleVector) {
	want := expect[resyncExpect](t, v)
	source := modelSource{Log: v.Source.log(t, v.LogStart), cluster: "B", topic: testTopic, epoch: 100}
	look := source.look()
	look.Mirrored = &Mirrored{State: mirroredStopped, LastEpoch: v.LMLE, LastOffset: types.NoOffset}
	rec := meta.PartitionRecord{Timelines: timeline.FreshRoot("root"), LeaderEpoch: 50, Writable: true}
	local := v.Destination.log(t, v.LogStart)
	own := &Own{Log: view(&local), HasCheckpoint: true, Checkpoint: timeline.Checkpoint{List: rec.Timelines}}

	switch owed := timeline.FirstCut(own.replica(), listAtStart(&rec, testPolicy(), look, own), source.epoch+1); owed.Kind {
	case timeline.CutAt:
		local.Cut(owed.At)
	case timeline.CutEverything:
		local.Restart(local.Start)
	case timeline.CutRefused:
		t.Fatal(owed.Why)
	}
	if local.End != want.LMLETruncateTo {
		t.Errorf("truncated by the LMLE to %d, want %d", local.End, want.LMLETruncateTo)
	}
	if diff := cmp.Diff(want.HistoryAfterLMLE, historyPairs(&local.History)); diff != "" {
		t.Errorf("history after that truncation: -want +got\n%s", diff)
	}
	if lowest := follow(t, &source, &local); lowest != want.TruncationPoint {
		t.Errorf("truncated by the fetches to %d, want %d", lowest, want.TruncationPoint)
	}
	if local.End != want.FinalLogEnd || !slices.Equal(local.Records, source.Records) {
		t.Errorf("final log %v, want %v", &local, &source.Log)
	}
	plan := source.dryRun(t, &rec, testPolicy(), look, own)
	if plan.CutAt != want.TruncationPoint || int64(plan.offsets()) != want.RecordsRemoved {
		t.Errorf("the preview removes %d records from %d, want %d from %d",
			plan.offsets(), plan.CutAt, want.RecordsRemoved, want.TruncationPoint)
	}
	withoutCut(t, v, &source, want)
}

// whereKafkaIsStuck has the offsets that diverge in the vectors in which Kafka's follower makes no progress without
// the LMLE. The follower here does, because its leader answers for an unknown epoch with its last one (R5).
var whereKafkaIsStuck = map[string][]int64{"ML-009": {0, 1, 2, 3}, "ML-015": {}}

// withoutCut is the control: it shows which records stay wrong if only the fetches truncate.
func withoutCut(t *testing.T, v *lmleVector, source *modelSource, want resyncExpect) {
	wantDiverged := want.Without
	if want.Stuck {
		wantDiverged = whereKafkaIsStuck[v.ID]
	}
	own := v.Destination.log(t, v.LogStart)
	own.History.BecomeFollower(own.End)
	follow(t, source, &own)
	diverged := []int64{}
	for _, r := range own.Records {
		if s, ok := source.At(r.Offset); !ok || s != r {
			diverged = append(diverged, int64(r.Offset))
		}
	}
	if diff := cmp.Diff(wantDiverged, diverged); diff != "" {
		t.Errorf("offsets that diverge without the LMLE: -want +got\n%s", diff)
	}
}

// follow copies source to own as the follower's verdicts say, and returns the lowest log end on the way.
func follow(t *testing.T, source *modelSource, own *modellog.Log) (lowest types.Offset) {
	t.Helper()
	lowest = own.End
	var f replica.Follower
	f.Begin(replica.Session{Generation: 1, LeaderEpoch: source.epoch, LocalEpoch: source.epoch})
	for range 50 {
		view := view(own)
		reply, sent := source.answer(f.Next(&view), 4)
		switch verdict := f.Receive(&view, reply); verdict.Kind {
		case replica.VerdictCut:
			own.Cut(verdict.At)
			lowest = min(lowest, own.End)
		case replica.VerdictAccept, replica.VerdictVouch:
			if verdict.Append == 0 {
				return lowest
			}
			for _, r := range sent[:verdict.Append] {
				own.Append(r)
			}
		default:
			t.Fatalf("the follower of %v stops at %v: %+v", &source.Log, own, verdict)
		}
	}
	t.Fatalf("%v does not converge to %v", own, &source.Log)
	return lowest
}

func historyPairs(h *epoch.History) [][2]int64 {
	out := [][2]int64{}
	for _, e := range h.Entries() {
		out = append(out, [2]int64{int64(e.Epoch), int64(e.Start)})
	}
	return out
}

func mayStart(t *testing.T, v *lmleVector) {
	want := expect[struct {
		May bool `json:"may_start_mirroring"`
	}](t, v)
	rec := meta.PartitionRecord{MinISR: v.MinISR, Replicas: []types.BrokerID{0, 1, 2, 3, 4}}
	for _, id := range v.ISR {
		rec.ISR = append(rec.ISR, meta.ISRMember{ID: id})
	}
	var leader replica.Leader
	leader.Lead(v.ISR[0], replica.LeaderState{Revision: 1, LeaderEpoch: 1, Replicas: rec.Replicas, ISR: rec.ISR, MinISR: v.MinISR})
	for _, id := range v.Truncated[1:] { // the first is the leader; a follower fetches once it has truncated
		leader.Fetched(replica.FollowerFetch{Replica: id, BrokerEpoch: types.NoBrokerEpoch, LeaderEpoch: 1})
	}
	if got, why := MayMirror(&rec, leader.HasFetchedAll()); got != want.May {
		t.Errorf("%s: got %v (%s)", v.Title, got, why)
	}
}

func epochBump(t *testing.T, v *lmleVector) {
	want := expect[struct {
		Failover types.LeaderEpoch `json:"smallest_failover_epoch"`
		Local    types.LeaderEpoch `json:"smallest_local_epoch_while_mirroring"`
	}](t, v)
	if got := promoteVector(t, v, 1).Made.PromotedEpoch; got != want.Failover {
		t.Errorf("smallest epoch of a failover: got %d, want %d", got, want.Failover)
	}
	if got := RaisedEpoch(v.LocalLeaderEpoch, v.LastBatchEpoch, 0); got != max(want.Local, v.LocalLeaderEpoch) {
		t.Errorf("leader epoch while mirroring: got %d, want %d", got, want.Local)
	}
}

func adoption(t *testing.T, v *lmleVector) {
	want := expect[struct {
		Epoch types.LeaderEpoch `json:"local_leader_epoch"`
		Error string
	}](t, v)
	rec := meta.PartitionRecord{LeaderEpoch: v.LocalLeaderEpoch, Mirror: NewMirrored("m", "s1")}
	src := Source{ClusterID: "A", TopicID: testTopic, LeaderEpoch: v.SourceLeaderEpoch, Timelines: v.SourceList}
	out, a := Adopt(&rec, testPolicy(), src, &Own{}, 5)
	if (a.Refused.Reason != "") != (want.Error != "") {
		t.Fatalf("refused %v, want %q", a.Refused, want.Error)
	}
	if want.Error == "" && out.LeaderEpoch != want.Epoch {
		t.Errorf("leader epoch %d, want %d", out.LeaderEpoch, want.Epoch)
	}
}

// promoteVector promotes a mirror that is as the vector says.
func promoteVector(t *testing.T, v *lmleVector, step int32) Promotion {
	t.Helper()
	rec := meta.PartitionRecord{LeaderEpoch: v.LocalLeaderEpoch, MinISR: 1, Mirror: NewMirrored("m", "s1"), Timelines: timeline.List{{ID: "r"}}}
	if v.LastListEpoch != nil && *v.LastListEpoch > 0 {
		rec.Timelines = append(rec.Timelines, timeline.Entry{ID: "p", FirstEpoch: *v.LastListEpoch})
	}
	own := Own{HasCheckpoint: true, Checkpoint: timeline.Checkpoint{List: rec.Timelines}}
	if v.LastBatchEpoch >= 0 {
		own.LogEnd = max(v.LogEnd, 1)
		own.History = historyOf(t, [][2]int64{{int64(v.LastBatchEpoch), 0}})
		rec.LeaderEpoch = max(rec.LeaderEpoch, 0)
	}
	own.HighWatermark = min(v.HighWatermark, own.LogEnd)
	if v.LastBatchEpoch > rec.LeaderEpoch {
		// Such a state can't arise (R21); the formula must hold all the same.
		made, err := promotionRecord(&rec, PromoteRequest{Step: step, Own: &own}, Facts{LeaderEpoch: v.SourceLeaderEpoch})
		if err != nil {
			t.Fatal(err)
		}
		return Promotion{Made: made}
	}
	p, err := Promote(&rec, PromoteRequest{Step: step, TimelineID: "P", Own: &own, Facts: &Facts{LeaderEpoch: v.SourceLeaderEpoch}})
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func promotion(t *testing.T, v *lmleVector) {
	want := expect[struct {
		Epoch       types.LeaderEpoch `json:"epoch"`
		FirstOffset types.Offset      `json:"first_offset"`
		LMO         types.Offset      `json:"last_mirrored_offset"`
	}](t, v)
	p := promoteVector(t, v, v.PromotionStep)
	last, _ := p.Record.Timelines.Last()
	if last.FirstEpoch != want.Epoch || last.FirstOffset != want.FirstOffset || p.Record.LeaderEpoch != want.Epoch || LastMirroredOffset(p.Made) != want.LMO {
		t.Errorf("got %v, epoch %d, last mirrored offset %d; want %+v", last, p.Record.LeaderEpoch, LastMirroredOffset(p.Made), want)
	}
}

func firstCut(t *testing.T, v *lmleVector) {
	want := expect[struct {
		CutOffset      *types.Offset `json:"cut_offset"`
		RecordsRemoved int64         `json:"records_removed"`
	}](t, v)
	h := historyOf(t, v.History)
	owed := timeline.FirstCut(timeline.Replica{Applied: timeline.Checkpoint{List: v.Applied}, HasApplied: true, History: &h, LogStart: v.LogStart, LogEnd: v.LogEnd},
		v.Record, 1<<30)
	got, removed := (*types.Offset)(nil), int64(0)
	if owed.Kind == timeline.CutEverything {
		got, removed = &v.LogStart, int64(v.LogEnd-v.LogStart)
	}
	if owed.Kind == timeline.CutAt {
		got, removed = &owed.At, int64(v.LogEnd-owed.At)
	}
	if diff := cmp.Diff(want.CutOffset, got); diff != "" || removed != want.RecordsRemoved {
		t.Errorf("%d removed, want %d; cut -want +got\n%s", removed, want.RecordsRemoved, diff)
	}
}

func TestNoCommonRootTruncatesEverything(t *testing.T) {
	firstCut(t, &lmleVector{
		Applied: timeline.FreshRoot("s"), Record: timeline.FreshRoot("r"), History: [][2]int64{{1, 3}}, LogStart: 3, LogEnd: 8,
		Expect: json.RawMessage(`{"cut_offset": 3, "records_removed": 5}`),
	})
}
