package returnplan_test

import (
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"tidemark/internal/core/meta"
	. "tidemark/internal/core/standby/returnplan"
	"tidemark/internal/core/standby/returnplan/clientplan"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
)

func TestThePlannerAsksForOneKindOfFactAtATime(t *testing.T) {
	s := newSite(prefix)
	if open := clientplan.Plan(&s.Facts, s.request).Open; !reflect.DeepEqual(open, []TargetQuestion{{Topic: "t"}}) {
		t.Errorf("without surveys it asks %#v", open)
	}
	s.Known.Targets.Set(TargetQuestion{Topic: "t"}, s.target)
	if open := clientplan.Plan(&s.Facts, s.request).Open; !reflect.DeepEqual(open, []OpenQuestion{{}}) {
		t.Errorf("with surveys it asks %#v", open)
	}
}

func TestATooSmallISRBlocksAReturn(t *testing.T) {
	for name, c := range map[string]struct {
		inSync, replicas int
		want             string
	}{
		"enough in sync":            {2, 3, ""},
		"too few in sync":           {1, 3, "wait for them: t-1."},
		"fewer replicas than asked": {1, 1, ""},
	} {
		s := newSite(prefix, prefix)
		s.Kafka.Access = map[string]Access{"t": {Replicas: 3, InSync: []ReplicaCount{
			{Partition: 0, InSync: 3, Replicas: 3}, {Partition: 1, InSync: c.inSync, Replicas: c.replicas},
		}}}
		expectBlocker(t, name, s.plan().Preview.Blockers, c.want)
		if p := s.plan().Preview; len(p.Waits) != len(p.Blockers) {
			t.Errorf("%s: the blockers %q have the waits %v", name, p.Blockers, p.Waits)
		}
		if got := LeastReplicas(s.Kafka.Access["t"]); int(got) != c.replicas {
			t.Errorf("%s: the smallest replication factor is %d, want %d", name, got, c.replicas)
		}
	}
}

func TestTheISRIsCheckedAgainstTheMinimumThatKafkaAllows(t *testing.T) {
	s := newSite(prefix)
	s.Topics[0].WasMirrored = false
	s.target.Configs.Wanted = map[string]string{writeback.MinISR: "1"}
	s.Kafka.Access = map[string]Access{"t": {Replicas: 3, InSync: []ReplicaCount{{InSync: 1, Replicas: 3}}}}
	expectBlocker(t, "the wanted minimum", s.plan().Preview.Blockers, "")
	for question := range s.Known.Fits {
		s.Known.Fits[question] = Fit{Lacking: s.target.Configs.Wanted}
	}
	expectBlocker(t, "Kafka's minimum", s.plan().Preview.Blockers, "wait for them: t-0.")
}

func TestRecordsThatKafkaWouldNotKeepBlockAReturn(t *testing.T) {
	for name, c := range map[string]struct {
		compactsHere    bool // with a min.compaction.lag.ms of 1000
		kafka, kafkaLag string
		kafkaStart      types.Offset
		rebuild         []string
		want            string
	}{
		"equal settings":             {true, "compact", "1000", 0, nil, ""},
		"only Kafka compacts":        {false, "compact", "1000", 0, nil, "it compacts the topic, and this cluster does not"},
		"Kafka compacts sooner":      {true, "compact", "10", 0, nil, "min.compaction.lag.ms is 10, and 1000 here"},
		"keys already deleted":       {true, "compact", "1000", 5, nil, "Choose --rebuild"},
		"deleted keys are rebuilt":   {true, "compact", "1000", 5, []string{"t"}, ""},
		"an uncompacted log's start": {false, "delete", "1000", 5, nil, ""},
	} {
		s := newSite(writeback.Survey{End: 20, KafkaStart: c.kafkaStart, KafkaEnd: 10, Tail: 10})
		s.Topics[0].Compact, s.Topics[0].MinCompactionLagMs = c.compactsHere, 1000
		s.target.Configs.Set = map[string]string{writeback.CleanupPolicy: c.kafka, writeback.CompactionLag: c.kafkaLag}
		s.request.Rebuild = c.rebuild
		expectBlocker(t, name, s.plan().Preview.Blockers, c.want)
	}
}

func TestThePreviewComparesEachBrokersDiskSpace(t *testing.T) {
	s := newSite(writeback.Survey{End: 100, Tail: 50, KafkaEnd: 60, TailBytes: 100})
	s.Topics[0].Partitions[0].Replicas = []types.BrokerID{1, 2, 3}
	s.DiskFree = map[types.BrokerID]int64{1: 100, 2: 99}
	if got := finding(s.plan(), "disk-space"); !strings.HasPrefix(got, "Broker 2 ") || strings.Count(got, "Broker") != 1 {
		t.Errorf("got %q, want a warning for broker 2 alone", got)
	}
}

func TestATruncationIsOfferedIfItHalvesTheTime(t *testing.T) {
	const size = 100 << 30
	for failoverPoint, isOffered := range map[types.Offset]bool{990: true, 400: false} {
		s := newSite(writeback.Survey{
			End: 1000, Tail: failoverPoint, KafkaEnd: 1000, TailBytes: 100 << 20, LogBytes: size,
			Forecast: &writeback.Forecast{Work: writeback.Work{Bytes: size}},
		})
		s.request.Rebuild, s.Kafka.HasZooKeeper = []string{"t"}, true
		got := finding(s.plan(), "truncate-instead")
		if strings.Contains(got, "and the standby then copies 100.0 GiB again") != isOffered {
			t.Errorf("after a failover at offset %d: %q", failoverPoint, got)
		}
	}
}

func TestASlowTopicIsRenumberedOnlyOnRequest(t *testing.T) {
	s := newSite(writeback.Survey{
		End: 1e6, Tail: 50, KafkaEnd: 60, TailRecords: 10, Forecast: &writeback.Forecast{Work: writeback.Work{Waits: 2e6}},
	})
	s.Known.Links.Set(LinkQuestion{}, Link{RoundTrip: 0.08})
	series := s.series()
	got := clientplan.Recommend(series)
	topic := got.Topics[0]
	if topic.Mode != meta.ModeRebuild || topic.Renumber || !strings.Contains(strings.Join(got.Message, " "), "--renumber is faster") {
		t.Errorf("after %d plans: %+v", len(series), got)
	}
}

func TestADefaultReplacesTheSettingThatAnAbortedReturnHasLeft(t *testing.T) {
	for name, present := range map[string]map[string]string{"first": nil, "after an abort": {writeback.MaxBytes: "1000"}} {
		s := newSite(prefix)
		s.Defaults = []Default{{Setting: meta.ReturnSetting{Key: "message.max.bytes", After: "1000"}, TopicKey: writeback.MaxBytes}}
		s.target.Configs.Inherited[writeback.MaxBytes] = "2000"
		s.target.Configs.Wanted = map[string]string{writeback.MaxBytes: "1000"}
		s.target.Configs.Set = present
		s.request.Carry = []string{meta.CarryChanges}
		if got := s.plan().Return.Topics[0].Defaulted; !slices.Equal(got, []string{writeback.MaxBytes}) {
			t.Errorf("%s: the return leaves %q to the defaults", name, got)
		}
	}
}

func TestATopicThatKafkaCannotCreateBlocks(t *testing.T) {
	for name, c := range map[string]struct {
		mode          string
		here, atKafka int
		past          *meta.PastTopic
		want          string
	}{
		"the largest rebuild": {meta.ModeRebuild, NewPartitionsMax, NewPartitionsMax, nil, ""},
		"a larger rebuild":    {meta.ModeRebuild, 10_000, 10_000, nil, "Choose --append for: t."},
		"a restore":           {meta.ModeCreate, 10_000, 10_000, &meta.PastTopic{}, "without --to-source"},
		"a new topic":         {meta.ModeCreate, 10_000, 0, nil, "in steps"},
		"a large growth":      {meta.ModeContinue, 20_000, 1, nil, "in steps"},
		"a small growth":      {meta.ModeContinue, 20_000, 19_000, nil, ""},
	} {
		d := &Draft{Facts: &Facts{}}
		if c.atKafka > 0 {
			d.Kafka.Topics = map[string]*KafkaTopic{"t": {Partitions: c.atKafka}}
		}
		d.CheckNewPartitions(&meta.ReturnTopic{Name: "t", Mode: c.mode, Past: c.past, Partitions: make([]meta.ReturnPartition, c.here)})
		expectBlocker(t, name, d.Notes.Messages(), c.want)
	}
}

func TestClockTimeIsThatOfTheCommandLine(t *testing.T) {
	for _, d := range []time.Duration{0, 45 * time.Second, time.Minute, 61 * time.Minute, 30*time.Hour + time.Second} {
		if got := ClockTime(types.Millis(d.Milliseconds()) + 999); got != d.String() {
			t.Errorf("got %s, want %s", got, d)
		}
	}
}
