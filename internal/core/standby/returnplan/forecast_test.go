package returnplan_test

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"tidemark/internal/core/meta"
	. "tidemark/internal/core/standby/returnplan"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
)

const megabyte = 1_000_000

// forecastCase adds one effect to a plan that copies a megabyte to a topic of which Kafka has ten.
type forecastCase struct {
	// fields names the fields of the stored plan that cause the effect.
	fields string
	change func(*site, *writeback.Survey)
	// needs is the free space that broker 1 must have.
	needs int64
}

func rebuild(s *site, _ *writeback.Survey) { s.request.Rebuild = []string{"t"} }

func deliver(s *site, survey *writeback.Survey) {
	s.request.Deliver = []string{"t"}
	survey.Forecast.Delivery = 3 * megabyte
}

var forecastCases = map[string]forecastCase{
	"the copy, without compaction": {"Return.Topics ReturnTopic.Partitions ReturnPartition.Goal",
		func(s *site, _ *writeback.Survey) { s.Topics[0].Compact = true }, megabyte},
	"an append keeps the tail": {"ReturnPartition.Begin ReturnPartition.Map", func(s *site, survey *writeback.Survey) {
		s.request.Append = []string{"t"}
		survey.KafkaEnd = 60
		deliver(s, survey)
	}, megabyte},
	"the delivery of Kafka's tail": {"ReturnTopic.Deliver ReturnTopic.Replay ReturnPartition.Tail ReturnPartition.End",
		func(s *site, survey *writeback.Survey) {
			survey.KafkaEnd, survey.TailRecords = 60, 10
			survey.Writers.Plain = true
			rebuild(s, survey)
			deliver(s, survey)
		}, 4 * megabyte},
	"the delivery of a truncated tail": {"ReturnPartition.Truncated", func(s *site, survey *writeback.Survey) {
		s.Topics[0].Partitions[0].Tails = []Tail{{ID: "tail", Point: 50, Writers: writeback.TailWriters{Plain: true}}}
		deliver(s, survey)
	}, 4 * megabyte},
	"merged batches": {"", func(_ *site, survey *writeback.Survey) { survey.Forecast.Work.Bytes = 2 * megabyte }, 2 * megabyte},
	"filler markers": {"Return.Markers", func(_ *site, survey *writeback.Survey) { survey.Backlog.Gaps = 10 }, megabyte + 780},
	"filler records": {"Return.Fillers ReturnPartition.Sparse", func(s *site, survey *writeback.Survey) {
		rebuild(s, survey)
		survey.Backlog.Gaps = 10
		survey.Forecast.Sparse = 40
		s.plan()
		for question := range s.Known.Fillers {
			s.Known.Fillers[question] = []types.Offset{40}
		}
	}, megabyte + 10},
	"padding": {"ReturnPartition.Trim", func(s *site, survey *writeback.Survey) {
		rebuild(s, survey)
		survey.Start = 30
	}, megabyte + 30},
	"renumbering needs neither": {"ReturnTopic.Renumber", func(s *site, survey *writeback.Survey) {
		rebuild(s, survey)
		s.request.Renumber = []string{"t"}
		survey.Start = 30
		survey.Backlog.Gaps = 10
	}, megabyte},
	"a short rebuild ends before the old files are gone": {"ReturnTopic.Mode", rebuild, megabyte},
	"a long rebuild gets their space": {"ReturnTopic.Dropped", func(s *site, survey *writeback.Survey) {
		rebuild(s, survey)
		survey.Backlog.Bytes = 15 * megabyte
		s.Took = day
	}, 5 * megabyte},
	"new replicas on other brokers": {"ReturnTopic.Placement ReturnTopic.Replicas", func(s *site, survey *writeback.Survey) {
		rebuild(s, survey)
		s.plan()
		for question := range s.Known.Fits {
			s.Known.Fits[question] = Fit{Placement: [][]types.BrokerID{{2, 3}}}
		}
	}, 0},
	"an added partition": {"", func(s *site, survey *writeback.Survey) {
		s.target.Surveys = append(s.target.Surveys, writeback.Survey{End: 9, Backlog: survey.Backlog, Forecast: survey.Forecast})
		s.Topics[0].Partitions = append(s.Topics[0].Partitions, Partition{})
	}, 2 * megabyte},
	"writes during the copy": {"", func(s *site, _ *writeback.Survey) {
		seconds := float64(s.plan().Preview.Difference.Cost.Ms) / 1000
		sample := Sample{Work: writeback.Work{Bytes: megabyte}, Seconds: seconds}
		s.Known.Growth.Set(GrowthQuestion{}, Growth{Samples: map[string][]Sample{"t": {sample}}})
	}, 2 * megabyte},
	"deletions come too late to make room": {"Return.Deletions Deletions.Topics ReturnPartition.Start",
		func(s *site, survey *writeback.Survey) {
			s.request.Carry = []string{meta.CarryChanges}
			s.Changes.Topics.Items = []meta.DeletedTopic{{Name: "deleted", Ends: []types.Offset{9}}}
			s.Topics[0].Partitions[0].DeletedBelow, survey.Start = 40, 40
			s.Took = day
		}, megabyte},
}

// weightless are the fields of a stored plan that add no records to Kafka's topics and remove none, apart from single
// markers. checkRetention covers what the settings delete.
var weightless = map[reflect.Type]string{
	reflect.TypeFor[meta.Return](): `ID Plan Phase Halted HaltCode Restore ClusterID Bootstrap ClientConfig MirrorConfig
		CopyOnly TimeoutMs Force Direct Pipelined LiftFence Prepared Delivered Settings Earlier Unreplayed GroupEffects
		Accepted OldOffsets Committing Undo Checked Hanging Carry ACLs Quotas Defaults Probed GroupSettings MoveClients
		HandoverAt ReleasedAt HeldUntil ToSource StartedAt FencedAt OpenedAt Records Groups Notes Findings AfterSwitchover InOrder
		Users Following Guest OldProducerIDs IsFollower`,
	reflect.TypeFor[meta.ReturnTopic](): `Name ID KafkaID PromotedAt Promotions MayExpire LargestBatch Rejected
		UnderRetention Past Series Placed Defaulted Recopy Settings RaisesEpochs Waits Unpurged FailedOver
		OriginalTail Basis ReplacesMirrored`,
	reflect.TypeFor[meta.ReturnPartition](): `ObsoleteTail Room DenseEnd NextEpoch Verified Order KnownEpoch PlainFillers
		Assignment ProvedIn ProvedBy KafkaStart ExpiredBelow Logs`,
	reflect.TypeFor[meta.Deletions](): "Offsets Groups ACLs",
}

func TestEveryPartOfAPlanHasAForecast(t *testing.T) {
	var covered []string
	for _, c := range forecastCases {
		covered = append(covered, strings.Fields(c.fields)...)
	}
	for stored, exempt := range weightless {
		for _, field := range reflect.VisibleFields(stored) {
			if field.Anonymous {
				continue
			}
			name := stored.Name() + "." + field.Name
			if slices.Contains(covered, name) == slices.Contains(strings.Fields(exempt), field.Name) {
				t.Errorf("%s must be either in one of the forecastCases or weightless", name)
			}
		}
	}
}

func (c forecastCase) site() *site {
	survey := prefix
	survey.Backlog.Bytes = megabyte
	s := newSite(survey)
	c.change(s, &s.target.Surveys[0])
	return s
}

// withSpace plans a return to a broker that has the topic in its first log directory.
func (s *site) withSpace(free ...int64) Result {
	dirs := make([]LogDir, len(free))
	for i := range free {
		dirs[i] = LogDir{Path: fmt.Sprint("/disk", i), Free: free[i]}
	}
	dirs[0].Sizes = map[string]map[int32]int64{"t": {0: 10 * megabyte}, "deleted": {0: 10 * megabyte}}
	s.Known.Space.Set(SpaceQuestion{}, Space{Brokers: map[types.BrokerID][]LogDir{1: dirs}})
	return s.plan()
}

func TestTheForecastOfKafkasDisks(t *testing.T) {
	for name, c := range forecastCases {
		if got := finding(c.site().withSpace(c.needs), "disk-space"); got != "" {
			t.Errorf("%s: %d bytes are not enough: %s", name, c.needs, got)
		}
		const rounding = 2
		short := c.site().withSpace(c.needs - rounding).Preview.Blockers
		if !strings.Contains(strings.Join(short, " "), "of disk space at Kafka on broker 1") {
			t.Errorf("%s: less than %d bytes are enough: %q", name, c.needs, short)
		}
	}
}

func TestAReplicaCannotUseAnotherLogDirectory(t *testing.T) {
	result := forecastCases["filler markers"].site().withSpace(megabyte, 100*megabyte)
	expectBlocker(t, "a full directory", result.Preview.Blockers, "on /disk0 of broker 1")
}

func TestSpaceThatCannotBeCheckedIsNamed(t *testing.T) {
	denied, tiered := forecastCases["filler markers"].site(), forecastCases["filler markers"].site()
	denied.Known.Space.Set(SpaceQuestion{}, Space{Failure: &Failure{Text: "denied"}})
	tiered.target.Configs.Set = map[string]string{"remote.storage.enable": "true"}
	for want, result := range map[string]Result{"unknown: denied": denied.plan(), "tiered storage": tiered.withSpace(0)} {
		if got := finding(result, "disk-space"); result.IsBlocked() || !strings.Contains(got, want) {
			t.Errorf("got %q and the blockers %q, want %q", got, result.Preview.Blockers, want)
		}
	}
}

func TestTheVaultMustHoldTheDeliveredRecordsToo(t *testing.T) {
	s := forecastCases["the delivery of a truncated tail"].site()
	s.VaultRoom = map[types.BrokerID]int64{1: 3 * megabyte}
	expectBlocker(t, "a small vault", s.plan().Preview.Blockers, "needs 4000000 bytes")
}
