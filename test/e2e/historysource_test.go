package e2e

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"tidemark/internal/core/types"
	"tidemark/internal/mirror/mirrorconfig"
	reports "tidemark/internal/mirror/status"
	"tidemark/test/fixture/harness"
)

// previewNow previews a restore of the present state.
func previewNow(t *testing.T, op *operator, args ...string) (r reports.Restore) {
	t.Helper()
	op.json(&r, append([]string{"mirror", "restore", "m", "--at", moment(t, op), "--prefix", "old.", "--dry-run"}, args...)...)
	return r
}

func TestTheHistoryHasTheSourcesOwnViewOfATopic(t *testing.T) {
	t.Parallel()
	src := harness.StartBroker(t)
	set := map[string]string{"cleanup.policy": "compact,delete", "min.insync.replicas": "1", "retention.ms": "7200000"}
	src.CreateTopic(t, "orders", 2, set)
	src.CreateTopic(t, "plain", 1, nil)
	src.Produce(t, "plain", 0, harness.Values("v", 20)...)
	standby := startStandby(t, append(quickHistory(), harness.WithSetting("mirror.config.exclude", "cleanup.policy,min.insync.replicas"),
		harness.WithSetting("mirror.retention.ms", "-1"))...)
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{src.Addr}})
	awaitEnd(t, standby, "plain", 0, 20)
	awaitEnd(t, standby, "orders", 1, 0)
	op := operate(t, standby)
	harness.Eventually(t, "the history has the source's settings", func() bool {
		at := previewNow(t, op, "--topic", "orders").Topics[0].Source
		return at != nil && maps.Equal(at.Configs, set) && at.Replicas == 1 && slices.Equal(at.Starts, []types.Offset{0, 0})
	})
	deleteRecordsOf(t, src, "plain", 15)
	harness.Eventually(t, "the history has the log start of an idle partition, which the standby does not follow", func() bool {
		plain := previewNow(t, op, "--topic", "plain").Topics[0]
		return plain.Source != nil && plain.Source.Starts[0] == 15 && plain.Partitions[0].Start == 0
	})
}

func TestRestoredOffsetsBelongToTheRestoredIncarnation(t *testing.T) {
	t.Parallel()
	src := harness.StartBroker(t)
	src.CreateTopic(t, "orders", 1, nil)
	src.Produce(t, "orders", 0, harness.Values("first", 20)...)
	first, _ := src.Image().TopicByName("orders")
	commit(t, src.Admin(t), "readers", "orders", 10)
	standby := startStandby(t, quickHistory()...)
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{src.Addr}})
	awaitEnd(t, standby, "orders", 0, 20)
	op := operate(t, standby)
	harness.Eventually(t, "the history has the group with the topic's id", func() bool {
		groups := previewNow(t, op).Groups
		return len(groups) == 1 && groups[0].Offsets[0].TopicID == first.ID
	})
	if _, err := src.Admin(t).DeleteTopic(harness.Context(t), "orders"); err != nil {
		t.Fatal(err)
	}
	awaitChange(t, op, "TOPIC_DELETED")
	op.run("mirror", "drop-kept", "m", "--yes")
	src.CreateTopic(t, "orders", 1, nil)
	src.Produce(t, "orders", 0, harness.Values("second", 30)...)
	awaitEnd(t, standby, "orders", 0, 30)
	if groups := previewNow(t, op).Groups; len(groups) > 0 {
		t.Errorf("the new topic has the offsets of the deleted one: %+v", groups)
	}
}

func TestRestoreSelectsTopicsByPattern(t *testing.T) {
	t.Parallel()
	src := harness.StartBroker(t)
	standby := startStandby(t, quickHistory()...)
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{src.Addr}})
	for _, topic := range []string{"a.b", "axb", "a.b2", "other"} {
		src.CreateTopic(t, topic, 1, nil)
		src.Produce(t, topic, 0, "v")
		awaitEnd(t, standby, topic, 0, 1)
	}
	op := operate(t, standby)
	for word, want := range map[string]string{"a.b": "a.b", "a.*": "a.b a.b2 axb", `a\.b.?|other`: "a.b a.b2 other"} {
		var got []string
		for _, topic := range previewNow(t, op, "--topic", word).Topics {
			got = append(got, topic.Of)
		}
		if strings.Join(got, " ") != want {
			t.Errorf("--topic %s selects %v, want %s", word, got, want)
		}
	}
	for word, want := range map[string]string{"b.*": "matches no topic", "*": "neither a topic name nor", "a.c": "no history of topic"} {
		says := op.fails("mirror", "restore", "m", "--at", moment(t, op), "--prefix", "old.", "--topic", "other", "--topic", word)
		if !strings.Contains(says, want) {
			t.Errorf("--topic %s says %s", word, says)
		}
	}
}
