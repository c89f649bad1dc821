package e2e

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/core/meta"
	reports "tidemark/internal/mirror/status"
	"tidemark/internal/testkit/tier"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
)

// valuesUntil reads a topic's only partition up to and without a value.
func valuesUntil(t *testing.T, p *harness.Process, topic, last string) (values []string) {
	t.Helper()
	consumer := p.Client(kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	defer consumer.Close()
	for ctx := harness.Context(t); ctx.Err() == nil; {
		for _, r := range consumer.PollFetches(ctx).Records() {
			if string(r.Value) == last {
				return values
			}
			values = append(values, string(r.Value))
		}
	}
	t.Fatalf("%s has no %q after %v", topic, last, values)
	return nil
}

// awaitISRSize returns the leader of a topic's only partition once it has one, with so many replicas in sync.
func awaitISRSize(t *testing.T, p *harness.Process, topic string, size int) (leader int32) {
	t.Helper()
	admin := p.Admin()
	defer admin.Close()
	harness.Eventually(t, fmt.Sprintf("%s has %d replicas in sync", topic, size), func() bool {
		topics, err := admin.ListTopics(t.Context(), topic)
		partition := topics[topic].Partitions[0]
		leader = partition.Leader
		return err == nil && leader > 0 && len(partition.ISR) == size
	})
	return leader
}

func TestRestoreWithANodeAwayAtTheChosenTimeAndAKill(t *testing.T) {
	tier.Slow(t)
	t.Parallel()
	src := harness.StartBroker(t)
	src.CreateTopic(t, "users", 1, map[string]string{"cleanup.policy": "compact", "segment.bytes": "1000", "min.cleanable.dirty.ratio": "0.01"})
	producer := src.Client(t)
	write := func(key, value string) {
		if err := producer.ProduceSync(harness.Context(t), &kgo.Record{Topic: "users", Key: []byte(key), Value: []byte(value)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	program := harness.Program{Name: "test", Levels: meta.SupportedFeatures()[meta.FeatureMetadata]}
	start := func(p *harness.Process) {
		must.NoError(t, p.Start(program))
	}
	var nodes []*harness.Process
	var first *harness.Process
	for i, cleanerBackoff := range []string{"3600000", "50", "50"} { // node 1 keeps what it fetches as it is
		nodes = append(nodes, harness.NewProcess(t, i+1, first, "log.cleaner.backoff.ms="+cleanerBackoff, "mirror.history.interval.ms=50", "mirror.metadata.refresh.ms=100", "mirror.replication.factor=3"))
		first = nodes[0]
		start(nodes[i])
	}
	good := harness.Values("good", 100)
	for key, value := range good[:10] {
		write(fmt.Sprint(key), value)
	}
	run := commandAt(t, nodes[1].HTTP)
	run("mirror create m --source "+src.Addr, 0)
	run("mirror wait m", 0)
	awaitISRSize(t, nodes[1], "users", 3)

	nodes[0].Kill()
	for key := 10; key < len(good); key++ {
		write(fmt.Sprint(key), good[key])
	}
	write("end", "chosen")
	valuesUntil(t, nodes[1], "users", "chosen")
	var h reports.History
	if _, out := nodes[1].Command("mirror", "history", "m", "-o", "json"); json.Unmarshal([]byte(out), &h) != nil {
		t.Fatal(out)
	}
	for key := range 2 * len(good) {
		write(fmt.Sprint(key), "bad")
	}
	harness.Eventually(t, "the standby has compacted the good values away", func() bool { return len(valuesUntil(t, nodes[1], "users", "chosen")) == 0 })
	start(nodes[0])
	awaitISRSize(t, nodes[1], "users", 3)

	run("mirror restore m --prefix old. --at "+reports.TimeText(h.To), 0)
	if got := valuesUntil(t, nodes[1], "old.users", "chosen"); !slices.Equal(got, good) {
		t.Fatalf("the copy has %d of %d keys: %v", len(got), len(good), got)
	}
	// Whichever replica takes over must have the same records.
	for range 2 {
		leader := nodes[awaitISRSize(t, nodes[1], "old.users", 3)-1]
		leader.Kill()
		survivor := nodes[leader.ID%3]
		awaitISRSize(t, survivor, "old.users", 2)
		if got := valuesUntil(t, survivor, "old.users", "chosen"); !slices.Equal(got, good) {
			t.Fatalf("without node %d the copy has %d of %d keys: %v", leader.ID, len(got), len(good), got)
		}
		start(leader)
	}
}
