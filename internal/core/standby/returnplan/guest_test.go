package returnplan_test

import (
	"slices"
	"strings"
	"testing"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/outcome"
	. "tidemark/internal/core/standby/returnplan"
	"tidemark/internal/core/standby/returnplan/returnapi"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
)

var (
	identical = writeback.Survey{End: 100, Tail: 50, KafkaEnd: 50, Mirrored: 50, Identical: 50}
	diverged  = writeback.Survey{
		End: 100, Tail: 50, KafkaEnd: 57, Mirrored: 50, Identical: 50, TailRecords: 7, TailBytes: 700,
		Writers: writeback.TailWriters{Plain: true},
	}
)

func newGuestSite(survey writeback.Survey) *site {
	s := newSite(survey)
	s.request.Guest = true
	s.Kafka.Access = map[string]Access{"t": {Replicas: 2, Placement: map[int32][]types.BrokerID{0: {2, 1}}}}
	s.target.Configs.Inherited[writeback.UncleanElection] = "false"
	s.target.Configs.Inherited[writeback.RetentionMs] = "604800000"
	return s
}

func TestAGuestTruncatesWhereTheBatchesDiffer(t *testing.T) {
	compact := func(s *site) { s.Topics[0].Compact, s.Topics[0].Partitions[0].KeepsTombstones = true, true }
	for name, c := range map[string]struct {
		survey      writeback.Survey
		change      func(*site)
		mode        string
		begin, trim types.Offset
		recopy      bool
	}{
		"a prefix":        {survey: identical, mode: meta.ModeContinue, begin: 50},
		"a tail":          {survey: diverged, mode: meta.ModeTruncate, begin: 50},
		"a client's copy": {identical, func(s *site) { s.target.Surveys[0].Identical = 20 }, meta.ModeTruncate, 20, 0, false},
		"a later start":   {diverged, func(s *site) { s.target.Surveys[0].Start = 60 }, meta.ModeTruncate, 50, 60, false},
		"a lost commit":   {diverged, func(s *site) { s.target.Surveys[0].CommittedHere = true }, meta.ModeRewrite, 0, 0, false},
		"compacted":       {identical, compact, meta.ModeContinue, 50, 0, false},
		"compacted, tail": {diverged, compact, meta.ModeRewrite, 0, 0, false},
		"tombstones gone": {identical, func(s *site) { s.Topics[0].Compact = true }, meta.ModeRewrite, 0, 0, false},
		"Kafka compacts":  {identical, func(s *site) { s.Topics[0].Partitions[0].MayBeCompacted = true }, meta.ModeRewrite, 0, 0, false},
		"a start may return": {identical, func(s *site) { s.afterAbortedGuest(meta.ReturnPartition{Begin: 5, Verified: 5, KafkaStart: 9}) },
			meta.ModeRewrite, 0, 0, false},
		"a start has stayed": {identical, func(s *site) { s.afterAbortedGuest(meta.ReturnPartition{Begin: 5, Verified: 8, KafkaStart: 9}) },
			meta.ModeContinue, 50, 0, false},
		"--rebuild": {identical, func(s *site) { s.request.Rebuild = []string{"t"} }, meta.ModeRewrite, 0, 0, false},
		"another topic": {writeback.Survey{End: 9, KafkaEnd: 5}, func(s *site) { s.Topics[0].WasMirrored = false },
			meta.ModeRewrite, 0, 0, true},
		"recreated here": {writeback.Survey{End: 9, KafkaEnd: 5}, func(s *site) { s.Topics[0].IsRecreated = true },
			meta.ModeRebuild, 0, 0, true},
		"missing at Kafka": {writeback.Survey{Start: 3, End: 9}, func(s *site) { s.Kafka.Topics = nil }, meta.ModeCreate, 0, 3, true},
	} {
		s := newGuestSite(c.survey)
		if c.change != nil {
			c.change(s)
		}
		result := s.plan()
		expectBlocker(t, name, result.Preview.Blockers, "")
		topic := result.Return.Topics[0]
		p := topic.Partitions[0]
		if topic.Mode != c.mode || topic.Recopy != c.recopy || p.Begin != c.begin || p.Verified != c.begin || p.Trim != c.trim {
			t.Errorf("%s: mode %s, recopy %t, %+v", name, topic.Mode, topic.Recopy, p)
		}
		if (p.Assignment == nil) != topic.Recreates() || !topic.RaisesEpochs || !result.Return.Guest || !result.Preview.Guest {
			t.Errorf("%s: %+v", name, topic)
		}
		if _, isAsked := s.Known.Targets.Get(TargetQuestion{Topic: "t", Whole: true}); isAsked != (c.mode == meta.ModeRewrite) {
			t.Errorf("%s: the whole log is surveyed: %t", name, isAsked)
		}
	}
}

func TestAGuestDeliversTheTailAndLowersGroups(t *testing.T) {
	s := newGuestSite(diverged)
	s.Known.States.Set(StateQuestion{}, State{
		Topics:  map[string]outcome.Topic{"t": {ID: topicID, Starts: []types.Offset{0}, Ends: []types.Offset{57}}},
		Offsets: []meta.RestoredOffset{{Group: "ahead", Topic: "t", Offset: 55}, {Group: "behind", Topic: "t", Offset: 40}},
	})
	s.plan()
	result, _ := WithDefaults(func(r returnapi.ReturnRequest) (Result, error) { return settle(&s.Facts, r), nil })(s.request)
	topic := result.Return.Topics[0]
	if !topic.Deliver || !slices.Equal(topic.Placed, []meta.PlacedOffset{{Group: "ahead", Kafka: 55, Local: 50}}) {
		t.Errorf("deliver %t, placed %+v", topic.Deliver, topic.Placed)
	}
	want := []meta.ReturnSetting{{Key: writeback.MinISR, During: "1"}, {Key: writeback.UncleanElection, During: "false"}}
	if !slices.Equal(topic.Settings, want) {
		t.Errorf("settings %+v", topic.Settings)
	}
	losesTail := func(c outcome.Change) bool { return c.Kind == outcome.KindNewerLeave && c.Offsets == 7 }
	if changes := result.Preview.Difference.Changes; !slices.ContainsFunc(changes, losesTail) {
		t.Errorf("changes %+v", changes)
	}
}

func TestAGuestsRebuildSurvivesTheDefaults(t *testing.T) {
	s := newGuestSite(diverged)
	s.request.Rebuild = []string{"t"}
	s.plan()
	result, _ := WithDefaults(func(r returnapi.ReturnRequest) (Result, error) { return settle(&s.Facts, r), nil })(s.request)
	if topic := result.Return.Topics[0]; topic.Mode != meta.ModeRewrite || !topic.Deliver {
		t.Errorf("mode %s, deliver %t", topic.Mode, topic.Deliver)
	}
}

func TestWhatKeepsAGuestAway(t *testing.T) {
	hosting := func(h Hosting) func(*site) { return func(s *site) { s.Known.Hosting.Set(HostingQuestion{}, h) } }
	for want, c := range map[string]struct {
		change func(*site)
		// lasts is set if a preview without a guest must not recommend one.
		lasts bool
	}{
		"ZooKeeper":       {func(s *site) { s.Kafka.HasZooKeeper = true }, true},
		"tiered storage":  {func(s *site) { s.target.Configs.Set = map[string]string{"remote.storage.enable": "true"} }, true},
		"storage of t":    {func(s *site) { s.target.Configs.Set = map[string]string{"confluent.tier.enable": "true"} }, true},
		"Strimzi":         {hosting(Hosting{IsStrimzi: true}), true},
		"older than 3.9":  {hosting(Hosting{MetadataVersion: 20}), true},
		"managed service": {hosting(Hosting{Hosts: []string{"b-1.prod.c2.kafka.eu-west-1.amazonaws.com"}}), true},
		"reassignment":    {hosting(Hosting{Reassigning: []types.TopicPartition{{Topic: "t"}}}), false},
		"lacks ALTER":     {func(s *site) { s.Kafka.Denied = Operations{acl.Alter} }, false},
		"not in the ISR":  {func(s *site) { s.Kafka.Access["t"] = Access{InSync: []ReplicaCount{{InSync: 2, Replicas: 3}}} }, false},
		"earlier return":  {func(s *site) { s.Kafka.Topics["t"].WithGuest = []int32{0} }, true},
	} {
		s := newGuestSite(diverged)
		c.change(s)
		expectBlocker(t, want, s.plan().Preview.Blockers, want)
		s.request = returnapi.ReturnRequest{Rebuild: []string{"t"}}
		if offer := finding(s.plan(), "guest-instead"); strings.Contains(offer, "deletes no topic") == c.lasts {
			t.Errorf("%s: the offer is %q", want, offer)
		}
	}
}

func TestAGuestMustBeAbleToRehearse(t *testing.T) {
	for want, verdict := range map[string]Takeover{
		"lacks DELETE":         {Denied: Operations{acl.Delete}, Prefix: "t.rehearsal-"},
		"--accept unrehearsed": {Rejection: &Failure{Text: "not in the catalog"}},
	} {
		s := newGuestSite(diverged)
		s.Known.Takeovers.Set(TakeoverQuestion{Topic: "t"}, verdict)
		result := s.plan()
		expectBlocker(t, want, result.Preview.Blockers, want)
		if finding(result, "guest-rehearsal") == "" {
			t.Errorf("%s: the preview does not say what only the rehearsal tries", want)
		}
		s.request.Accept = []string{string(outcome.Unrehearsed)}
		result = s.plan()
		expectBlocker(t, want, result.Preview.Blockers, "")
		if finding(result, "guest-unrehearsed") == "" {
			t.Errorf("%s: the preview does not warn of the missing rehearsal", want)
		}
	}
}

func TestAGuestNeedsARunningBrokerForEachNewReplica(t *testing.T) {
	s := newGuestSite(writeback.Survey{End: 9})
	s.Kafka.Topics, s.Kafka.Brokers, s.target.Replicas = nil, 2, 3
	expectBlocker(t, "a new topic", s.plan().Preview.Blockers, "Start more of Kafka's brokers")
}

func TestAGuestTakesMorePartitionsThanKafkaChangesAtOnce(t *testing.T) {
	s := newSite(slices.Repeat([]writeback.Survey{identical}, 10_000)...)
	s.request.Guest = true
	expectBlocker(t, "10,000 partitions", s.plan().Preview.Blockers, "")
}

func TestThePlanIDNamesTheWay(t *testing.T) {
	if writeback.PlanID(&meta.Return{Guest: true}) == writeback.PlanID(&meta.Return{}) {
		t.Error("both ways have the same id")
	}
}

func TestAnAmendmentKeepsAGuestsPartitionsAndSettings(t *testing.T) {
	s := newGuestSite(diverged)
	stored := s.plan().Return
	stored.Following, stored.Topics[0].Partitions[0].ProvedIn = &meta.Following{}, 5

	s = newSite(identical, writeback.Survey{End: 4})
	s.request.Guest, s.Running, s.Kafka.Topics["t"].Partitions = true, &Running{Topics: stored.Topics}, 1
	s.Kafka.Topics["t"].WithGuest = []int32{0}
	s.Kafka.Access = map[string]Access{"t": {InSync: []ReplicaCount{{Replicas: 2}}}}
	s.target.Configs.Wanted = map[string]string{writeback.MinISR: "3"}
	result := s.plan()
	expectBlocker(t, "the amendment", result.Preview.Blockers, "")
	Merge(stored, result.Return)
	topic := stored.Topics[0]
	want := []meta.ReturnSetting{{Key: writeback.MinISR, During: "1", After: "3"}, {Key: writeback.UncleanElection, During: "false"}}
	if topic.Mode != meta.ModeTruncate || topic.Partitions[0].ProvedIn != 5 || topic.Partitions[1].Assignment != nil ||
		!slices.Equal(topic.Settings, want) {
		t.Errorf("%+v", topic)
	}
}

// afterAbortedGuest makes the site's topic one that a guest has truncated.
func (s *site) afterAbortedGuest(p meta.ReturnPartition) {
	p.ProvedIn = 5
	s.Mirror.Earlier = []meta.ReturnTopic{{Name: "t", KafkaID: s.Kafka.Topics["t"].ID, Partitions: []meta.ReturnPartition{p}}}
}

func TestATransactionThatAGuestHasLeftOpenNeedsNoCoordinator(t *testing.T) {
	for name, c := range map[string]struct {
		survey          writeback.Survey
		isGuest, wasFed bool
		blocker         string
		aborts          int
	}{
		"another guest":    {survey: identical, isGuest: true, wasFed: true},
		"a client":         {survey: identical, wasFed: true, aborts: 1},
		"no earlier guest": {survey: identical, isGuest: true, blocker: "open transactions"},
		"written to since": {survey: diverged, isGuest: true, wasFed: true, blocker: "open transactions"},
	} {
		c.survey.Undecided = true
		s := newGuestSite(c.survey)
		s.request.Guest, s.Kafka.TakesMarkers = c.isGuest, true
		if c.wasFed {
			s.afterAbortedGuest(meta.ReturnPartition{Begin: 40, End: 40, Verified: 50})
		}
		open := OpenTransaction{IsUnproven: true, HangingTransaction: returnapi.HangingTransaction{Topic: "t", FirstOffset: 45}}
		s.Known.Open.Set(OpenQuestion{Topics: []string{"t"}}, Open{Items: []OpenTransaction{open}})
		if !c.isGuest {
			s.request.Append = []string{"t"}
		}
		result := s.plan()
		expectBlocker(t, name, result.Preview.Blockers, c.blocker)
		if c.blocker == "" && len(result.Return.Hanging) != c.aborts {
			t.Errorf("%s: the plan aborts %+v", name, result.Return.Hanging)
		}
	}
}
