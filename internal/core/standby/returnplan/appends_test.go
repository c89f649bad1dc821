package returnplan_test

import (
	"errors"
	"slices"
	"testing"

	"tidemark/internal/core/meta"
	. "tidemark/internal/core/standby/returnplan"
	"tidemark/internal/core/standby/returnplan/clientplan"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/returnplan/returnapi"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
)

// newReadSite has a tail of three records at offset 50, and a group that has read up to an offset here.
func newReadSite(position types.Offset) *site {
	s := newSite(writeback.Survey{
		End: 100, Tail: 50, KafkaEnd: 53, Mirrored: 50, TailRecords: 3, LogBytes: 1 << 20,
		Writers: writeback.TailWriters{Plain: true},
	})
	partition := types.TopicPartition{Topic: "t"}
	s.Groups.Names = []string{"g"}
	s.Groups.Moving = []planrecord.LocalGroup{
		{Name: "g", Offsets: []planrecord.Position{{TopicPartition: partition, Offset: position}}},
	}
	tail := CountQuestion{TopicPartition: partition, Range: writeback.Range{From: 50, To: 53}}
	s.Known.Counts.Set(tail, writeback.Count{Records: 3})
	return s
}

// age moves a partition of newReadSite up by offsets that retention has deleted.
func (s *site) age(survey *writeback.Survey, by types.Offset) {
	survey.Start, survey.KafkaStart = by, by
	for _, offset := range []*types.Offset{&survey.End, &survey.Tail, &survey.KafkaEnd, &survey.Mirrored} {
		*offset += by
	}
	s.Topics[0].Partitions[0].Failover.LogEnd += by
	tail := writeback.Range{From: survey.Tail, To: survey.KafkaEnd}
	s.Known.Counts.Set(CountQuestion{types.TopicPartition{Topic: "t"}, tail}, writeback.Count{Records: 3})
}

func TestAnAppendIsNotRecommendedWhereARebuildIsExact(t *testing.T) {
	for name, c := range map[string]struct {
		position types.Offset
		change   func(*site, *writeback.Survey)
		want     string
	}{
		"a group has read on":  {60, func(*site, *writeback.Survey) {}, meta.ModeRebuild},
		"no group has":         {50, func(*site, *writeback.Survey) {}, meta.ModeAppend},
		"a write was retried":  {50, func(_ *site, s *writeback.Survey) { s.Retried = 1 }, meta.ModeRebuild},
		"a key is overtaken":   {60, func(_ *site, s *writeback.Survey) { s.Overtaken = 1 }, meta.ModeAppend},
		"the topic is large":   {60, func(_ *site, s *writeback.Survey) { s.LogBytes = 2 << 30 }, meta.ModeAppend},
		"the operator appends": {60, func(s *site, _ *writeback.Survey) { s.request.Append = []string{"t"} }, meta.ModeAppend},
		"a write to a large topic was retried": {50, func(_ *site, s *writeback.Survey) {
			s.Retried, s.LogBytes = 1, 2<<30
		}, meta.ModeRebuild},
		"a write was retried, and a key is overtaken": {60, func(_ *site, s *writeback.Survey) {
			s.Retried, s.Overtaken = 1, 1
		}, meta.ModeRebuild},
		"a rebuild is blocked": {60, func(s *site, _ *writeback.Survey) {
			s.VaultRoom = map[types.BrokerID]int64{1: 1 << 10}
		}, meta.ModeAppend},
		"a rebuild may lose the offsets of hidden groups": {60, func(s *site, _ *writeback.Survey) {
			s.Known.States.Set(StateQuestion{}, State{Denied: []string{"hidden"}})
		}, meta.ModeAppend},
		"a year of deleted offsets would make it renumber": {5e9 + 60, func(s *site, survey *writeback.Survey) {
			s.age(survey, 5e9)
		}, meta.ModeAppend},
		"the tail would not be delivered": {60, func(s *site, _ *writeback.Survey) {
			s.request.Deliver = []string{"other"}
		}, meta.ModeAppend},
	} {
		s := newReadSite(c.position)
		c.change(s, &s.target.Surveys[0])
		plan := clientplan.Recommend(s.series())
		got := plan.Topics[0]
		if got.Mode != c.want || got.Deliver != (c.want == meta.ModeRebuild) || plan.Plan == "" {
			t.Errorf("%s: %+v, with the blockers %q", name, got, plan.Blockers)
		}
		if got.Recommended != "" && got.Recommended != got.Mode {
			t.Errorf("%s: the reason is for the mode %s", name, got.Recommended)
		}
	}
}

func TestATopicThatIsSlowToRebuildIsAppendedToAndTheOthersAreRebuilt(t *testing.T) {
	s := newReadSite(50)
	s.target.Surveys[0].Retried = 1
	s.Topics = append(s.Topics, s.Topics[0])
	s.Topics[1].Name, s.Topics[1].ID = "transactional", types.TopicID{2}
	s.Kafka.Topics["transactional"] = &KafkaTopic{ID: s.Topics[1].ID, Partitions: 1}
	whole := s.target
	whole.Surveys = slices.Clone(whole.Surveys)
	whole.Surveys[0].Forecast = &writeback.Forecast{Work: writeback.Work{Waits: 200_000}}
	s.Known.Targets.Set(TargetQuestion{Topic: "transactional"}, s.target)
	s.Known.Targets.Set(TargetQuestion{Topic: "transactional", Rebuild: true}, whole)
	s.Known.Links.Set(LinkQuestion{}, Link{RoundTrip: 0.08})

	got := clientplan.Recommend(s.series()).Topics
	if got[0].Mode != meta.ModeRebuild || got[1].Mode != meta.ModeAppend || got[1].Renumber {
		t.Errorf("the recommended topics are %+v", got)
	}
}

func TestAnAppendIsRecommendedIfTheRebuildCannotBePlanned(t *testing.T) {
	s := newReadSite(60)
	series, err := clientplan.Improve(s.plan(), func(r returnapi.ReturnRequest) (Result, error) {
		if len(r.Rebuild) > 0 {
			return Result{}, errors.New("the share coordinator is unavailable")
		}
		return settle(&s.Facts, r), nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if plan := clientplan.Recommend(series); plan.Topics[0].Mode != meta.ModeAppend || plan.Plan == "" {
		t.Errorf("%+v, with the blockers %q", plan.Topics[0], plan.Blockers)
	}
}

func TestAnAppendNamesTheRetriesThatItDoubles(t *testing.T) {
	s := newReadSite(50)
	s.target.Surveys[0].Retried = 1
	s.request.Append = []string{"t"}
	if finding(s.plan(), "retried") == "" {
		t.Error("the preview does not warn")
	}
}

func TestADeliveryRepeatsWhatAGroupHadReadOfTheTail(t *testing.T) {
	s := newReadSite(60)
	s.request = returnapi.ReturnRequest{Rebuild: []string{"t"}, Deliver: []string{"t"}}
	s.Known.States.Set(StateQuestion{}, State{Offsets: []meta.RestoredOffset{{Group: "g", Topic: "t", Offset: 53}}})
	if got := finding(s.plan(), "group-effects"); got != `Group "g" will read 3 records of t again.` {
		t.Errorf("the preview says %q", got)
	}
}

func TestATopicWhoseTailIsNotDeliveredIsAppendedToAndTheOthersAreRebuilt(t *testing.T) {
	s := newReadSite(50)
	s.target.Surveys[0].Retried = 1
	s.Topics = append(s.Topics, s.Topics[0])
	s.Topics[1].Name, s.Topics[1].ID = "undelivered", types.TopicID{2}
	s.Kafka.Topics["undelivered"] = &KafkaTopic{ID: s.Topics[1].ID, Partitions: 1}
	s.Known.Targets.Set(TargetQuestion{Topic: "undelivered"}, s.target)
	s.request.Deliver = []string{"t"}

	got := clientplan.Recommend(s.series()).Topics
	if got[0].Mode != meta.ModeRebuild || got[1].Mode != meta.ModeAppend {
		t.Errorf("the recommended topics are %+v", got)
	}
}
