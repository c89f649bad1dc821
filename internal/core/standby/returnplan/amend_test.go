package returnplan_test

import (
	"fmt"
	"maps"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/outcome"
	. "tidemark/internal/core/standby/returnplan"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
)

// newSiteWithOlder has ten records that only Kafka has.
func newSiteWithOlder() *site {
	survey := identical
	survey.Start = 10
	s := newGuestSite(survey)
	s.Topics[0].Partitions[0].Failover.Coverage.Omitted = 10
	s.Topics[0].Partitions[0].StartAtFailover = 10
	s.Known.States.Set(StateQuestion{}, State{
		Topics: map[string]outcome.Topic{"t": {ID: topicID, Starts: []types.Offset{0}, Ends: []types.Offset{50}}},
	})
	s.request.Carry = []string{meta.CarryChanges}
	return s
}

func (s *site) want(key, value string) {
	s.target.Configs.Wanted = maps.Collect(maps.All(s.target.Configs.Wanted))
	s.target.Configs.Wanted[key] = value
}

// start makes the next plan an amendment of the present one.
func (s *site) start(t *testing.T) {
	t.Helper()
	result := s.plan()
	expectBlocker(t, "the first plan", result.Preview.Blockers, "")
	s.Running = &Running{Topics: result.Return.Topics}
	survey, begin := &s.target.Surveys[0], result.Return.Topics[0].Partitions[0].Begin
	survey.KafkaEnd, survey.Tail, survey.Identical, survey.Mirrored = begin, begin, begin, 0
}

func TestADeletionOfSomeOlderRecordsDoesNotLetTheOthersExpire(t *testing.T) {
	for _, isCopying := range []bool{false, true} {
		s := newSiteWithOlder()
		s.Topics[0].Partitions[0].DeletedBelow = 4
		s.Known.Times.Set(TimeQuestion{TopicPartition: types.TopicPartition{Topic: "t"}, Since: s.Now - 7*day}, new(types.Offset(0)))
		if isCopying {
			s.start(t)
		}
		s.want(writeback.RetentionBytes, "1000000")
		s.target.Configs.Inherited[writeback.RetentionBytes] = "-1"
		expectBlocker(t, fmt.Sprint("copying: ", isCopying), s.plan().Preview.Blockers, "deletes up to 6 records")
	}
}

func TestAnAmendmentAsksOnlyAboutARetentionThatItShortens(t *testing.T) {
	s := newSiteWithOlder()
	s.want(writeback.RetentionMs, "86400000")
	s.start(t)
	expectBlocker(t, "the same retention", s.plan().Preview.Blockers, "")
	s.want(writeback.RetentionMs, "3600000")
	expectBlocker(t, "a shorter retention", s.plan().Preview.Blockers, "deletes up to 10 records")
}

func TestAPlannedDeletionThatKafkaWouldRejectNeedsConsent(t *testing.T) {
	for way, renumber := range map[string][]string{"guest": nil, "client": nil, "renumbering": {"t"}} {
		s := newSiteWithOlder()
		s.request.Guest, s.request.Renumber = way == "guest", renumber
		s.target.Configs.Inherited[writeback.CompactionLag] = "0"
		s.Topics[0].Partitions[0].DeletedBelow = 10
		s.start(t)
		s.want(writeback.CleanupPolicy, "compact")
		s.Topics[0].Compact = true
		result := s.plan()
		expectBlocker(t, way, result.Preview.Blockers, "10 records")
		if start := result.Return.Topics[0].Partitions[0].Start; start != 0 {
			t.Errorf("%s: the plan still deletes the records below %d", way, start)
		}
	}
}

func TestAnAmendmentNeedsNoRoomForRecordsThatAGuestLeads(t *testing.T) {
	s := newSiteWithOlder()
	s.start(t)
	s.Topics[0].Partitions[0].DeletedBelow = 4
	s.Changes.SaversNeeded = 2
	result := s.plan()
	expectBlocker(t, "a deletion", result.Preview.Blockers, "")
	if start := result.Return.Topics[0].Partitions[0].Start; start != 4 {
		t.Errorf("the plan deletes the records below %d, want 4", start)
	}
}

func TestAnAmendmentDoesNotWaitForKafkasOwnGroups(t *testing.T) {
	s := newGuestSite(identical)
	s.Topics[0].Partitions[0].MayBeCompacted = true
	s.Known.States.Set(StateQuestion{}, State{
		Offsets: []meta.RestoredOffset{groupAt(20)}, Active: map[string]bool{"g": true},
	})
	s.start(t)
	expectBlocker(t, "a running group", s.plan().Preview.Blockers, "")
}
