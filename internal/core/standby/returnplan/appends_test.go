package returnplan_test

import (
	"strings"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/note"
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

func TestNoRecommendationShiftsOffsets(t *testing.T) {
	for name, change := range map[string]func(*site, *writeback.Survey){
		"nothing special":    func(*site, *writeback.Survey) {},
		"a key is overtaken": func(_ *site, s *writeback.Survey) { s.Overtaken = 1 },
		"the topic is large": func(_ *site, s *writeback.Survey) { s.LogBytes = 2 << 30 },
		"a rebuild is blocked": func(s *site, _ *writeback.Survey) {
			s.VaultRoom = map[types.BrokerID]int64{1: 1 << 10}
		},
		"Kafka has more partitions":     func(s *site, _ *writeback.Survey) { s.Kafka.Topics["t"].Partitions = 2 },
		"a year of offsets was deleted": func(s *site, survey *writeback.Survey) { s.age(survey, 5e9) },
		"the tail is not delivered":     func(s *site, _ *writeback.Survey) { s.request.Deliver = []string{"other"} },
	} {
		s := newReadSite(60)
		change(s, &s.target.Surveys[0])
		plan := clientplan.Recommend(s.series())
		if got := plan.Topics[0]; got.Mode != meta.ModeRebuild || got.Recommended != meta.ModeRebuild || got.Renumber {
			t.Errorf("%s: %+v", name, got)
		}
		if !note.Has(plan.Findings, "append-instead") {
			t.Errorf("%s: the quicker way is not named in %q", name, plan.Message)
		}
	}
}

func TestAnAppendIsNotOfferedWhereItIsWrong(t *testing.T) {
	s := newReadSite(60)
	s.target.Surveys[0].HasSchemas = true
	if plan := clientplan.Recommend(s.series()); note.Has(plan.Findings, "append-instead") {
		t.Errorf("%q", plan.Message)
	}
}

// The group has its position here, and Kafka's tail has the offsets 50 to 52.
func TestAnAppendRenumbersAndDeliversItsTail(t *testing.T) {
	for name, c := range map[string]struct {
		noDeliver       bool
		position, moved types.Offset
		effects         string
	}{
		"past the failover point": {position: 60, moved: 63, effects: "reads them once they are delivered"},
		"at the failover point":   {position: 50, moved: 53, effects: "reads them once they are delivered"},
		"before it":               {position: 49, moved: 49, effects: "will read 3 records of t again"},
		"at it, and no delivery":  {noDeliver: true, position: 50, moved: 53, effects: "the printed replay brings them back"},
	} {
		s := newReadSite(c.position)
		s.request = returnapi.ReturnRequest{Append: []string{"t"}, Deliver: []string{"t"}}
		if c.noDeliver {
			s.request = returnapi.ReturnRequest{Append: []string{"t"}, NoDeliver: true}
		}
		result := s.plan()
		got := result.Return.Topics[0]
		if !got.Renumber || got.Deliver == c.noDeliver || got.Replay == nil || got.Replay.Scope != meta.ReplayAll {
			t.Errorf("%s: %+v", name, got)
		}
		if moved := s.Groups.Translated(result.Return)[0].Offset; moved != c.moved {
			t.Errorf("%s: the group moves to %d, want %d", name, moved, c.moved)
		}
		if said := finding(result, "group-effects"); !strings.Contains(said, c.effects) || (said == "") != (c.effects == "") {
			t.Errorf("%s: the preview says %q", name, said)
		}
	}
}

func TestAnAppendWithoutATailKeepsAllOffsets(t *testing.T) {
	s := newSite(prefix)
	s.request.Append = []string{"t"}
	if got := s.plan().Return.Topics[0]; got.Renumber || len(got.Partitions[0].Map) > 0 {
		t.Errorf("%+v", got)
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
