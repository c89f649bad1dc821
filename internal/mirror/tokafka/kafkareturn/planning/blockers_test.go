package planning

import (
	"strings"
	"testing"

	"tidemark/internal/config"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/protocol/source"
)

// expectBlocker fails unless the planner has one blocker that contains want, or none if want is empty.
func expectBlocker(t *testing.T, name string, p *planner, want string) {
	t.Helper()
	if got, _ := p.messages(); len(got) != min(len(want), 1) || want != "" && !strings.Contains(got[0], want) {
		t.Errorf("%s: blockers %q, want %q", name, got, want)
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
		p := &planner{access: map[string]source.TopicAccess{"t": {Replicas: 3, InSync: []source.ReplicaCount{
			{Partition: 0, InSync: 3, Replicas: 3}, {Partition: 1, InSync: c.inSync, Replicas: c.replicas},
		}}}}
		if got := p.checkISR("t", 2); int(got) != c.replicas {
			t.Errorf("%s: the smallest replication factor is %d, want %d", name, got, c.replicas)
		}
		expectBlocker(t, name, p, c.want)
	}
}

func TestRecordsThatKafkaWouldNotKeepBlockAReturn(t *testing.T) {
	for name, c := range map[string]struct {
		here, kafka, kafkaLag string // here, min.compaction.lag.ms is 1000
		kafkaStart            types.Offset
		mode, want            string
	}{
		"equal settings":             {"compact", "compact", "1000", 0, "", ""},
		"only Kafka compacts":        {"delete", "compact", "1000", 0, "", "it compacts the topic, and this cluster does not"},
		"Kafka compacts sooner":      {"compact", "compact", "10", 0, "", "min.compaction.lag.ms is 10, and 1000 here"},
		"keys already deleted":       {"compact", "compact", "1000", 5, "", "Choose --rebuild"},
		"deleted keys are rebuilt":   {"compact", "compact", "1000", 5, meta.ModeRebuild, ""},
		"an uncompacted log's start": {"delete", "delete", "1000", 5, "", ""},
	} {
		p := &planner{
			env: &host.Env{Options: host.Options{Config: config.Default()}}, image: meta.Empty("c"), ret: &meta.Return{},
		}
		local := &meta.Topic{Record: &meta.TopicRecord{Configs: map[string]string{writeback.CleanupPolicy: c.here, writeback.CompactionLag: "1000"}}}
		p.checkRetention(&meta.ReturnTopic{Name: "t", Mode: c.mode, Partitions: make([]meta.ReturnPartition, 1)}, local,
			writeback.Configs{Set: map[string]string{writeback.CleanupPolicy: c.kafka, writeback.CompactionLag: c.kafkaLag}},
			[]writeback.Survey{{End: 20, KafkaStart: c.kafkaStart, KafkaEnd: 10, Tail: 10, Forecast: &writeback.Forecast{}}})
		expectBlocker(t, name, p, c.want)
	}
}
