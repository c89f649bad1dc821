package returnplan_test

import (
	"testing"

	"tidemark/internal/core/meta"
	. "tidemark/internal/core/standby/returnplan"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
)

func TestTheEstimateIncludesTheDeliverysSearch(t *testing.T) {
	const written = 100 << 30
	survey := writeback.Survey{End: 100, Tail: 50, KafkaEnd: 50, Mirrored: 50}
	survey.Backlog.Bytes = written
	s := newSite(survey)
	s.Topics[0].Partitions[0].Tails = []Tail{{ID: "tail", Point: 50, Writers: writeback.TailWriters{Plain: true}}}
	without := s.plan().Preview.Difference.Cost.Ms
	s.request.Deliver = []string{"t"}
	with := s.plan().Preview.Difference.Cost.Ms
	if want := types.Millis(writeback.Delivery(written, false) * 1000); with-without != want {
		t.Errorf("the delivery adds %d ms to the estimate, want %d", with-without, want)
	}
}

func TestNoTailIsDeliveredByDefaultWhileAFlinkJobMayHaveRun(t *testing.T) {
	for name, c := range map[string]struct {
		jobs Listing[string]
		want bool
	}{
		"no job has run":       {want: true},
		"one has":              {jobs: Listing[string]{Items: []string{"sink-*"}}},
		"a node has not shown": {jobs: Listing[string]{Failure: &Failure{Text: "broker 2 does not respond"}}},
	} {
		s := newReadSite(60)
		s.Clients.TwoPhase, s.request.Rebuild = c.jobs, []string{"t"}
		if got := s.series()[0].Preview.Topics[0]; got.Deliver != c.want {
			t.Errorf("%s: %+v", name, got)
		}
		s.target.Surveys[0].Writers = writeback.TailWriters{Producers: []types.ProducerID{7}}
		if got := s.series()[0].Preview.Topics[0]; (got.Replay == meta.ReplayAll) != c.want {
			t.Errorf("%s, with transactions in the tail: %+v", name, got)
		}
	}
}

func TestOffsetCommitsAreReadBackToTheLongestTransaction(t *testing.T) {
	const hour, firstMarker = 3_600_000, 10 * 3_600_000
	s := newReadSite(60)
	s.Groups.AtKafka, s.request.Rebuild = []string{"g"}, []string{"t"}
	s.target.Surveys[0].Writers = writeback.TailWriters{Producers: []types.ProducerID{7}, FirstCommitAt: firstMarker}
	s.Compatibility.Limits = map[string]Limit{MaxTransactionTimeout: {Here: hour, Kafka: hour}}
	s.plan()
	if _, isAsked := s.Known.Commits.Get(CommitQuestion{Groups: []string{"g"}, Since: firstMarker - hour}); !isAsked {
		t.Errorf("the plan has asked for %v", s.Known.Commits)
	}
}
