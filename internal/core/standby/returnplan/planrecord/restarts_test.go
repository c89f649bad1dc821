package planrecord

import (
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/clientinfo"
	"tidemark/internal/core/types"
)

func TestAContinuedTopicCanHaveAnotherID(t *testing.T) {
	topic := meta.ReturnTopic{Mode: meta.ModeContinue, ID: types.TopicID{1}, KafkaID: types.TopicID{1}}
	if hasOtherID(&topic) {
		t.Error("the mirrored topic has the same id")
	}
	topic.KafkaID = types.TopicID{2}
	if !hasOtherID(&topic) {
		t.Error("a topic that an aborted return has created has another id")
	}
}

func TestWhoNeedsARestart(t *testing.T) {
	const now = 100_000
	shifted := func(from, to types.Offset) []meta.ReturnPartition {
		return []meta.ReturnPartition{{Map: meta.OffsetMap{{From: from, To: to}}}}
	}
	ret := &meta.Return{Topics: []meta.ReturnTopic{{Name: "higher", Mode: meta.ModeAppend, Partitions: shifted(5, 9)},
		{Name: "lower", Mode: meta.ModeAppend, Partitions: shifted(9, 5)}, {Name: "rebuilt", Mode: meta.ModeRebuild}, {Name: "same", Mode: meta.ModeContinue}}}
	for _, c := range []struct {
		topic  string
		client clientinfo.Client
		want   string
	}{
		{"same", clientinfo.Client{TransactionalID: "x"}, RestartTransactional},
		{"staying", clientinfo.Client{TransactionalID: "x"}, ""},
		{"same", clientinfo.Client{Software: "confluent-kafka-python", Idempotent: true}, RestartSequenceGap},
		{"same", clientinfo.Client{Software: "librdkafka"}, ""},
		{"same", clientinfo.Client{Software: "librdkafka", Idempotent: true, ProducedAt: now}, RestartSequenceGap},
		{"same", clientinfo.Client{ClientID: "app-StreamThread-1-producer", TransactionalID: "x"}, ""},
		{"same", clientinfo.Client{Software: "kgo", Idempotent: true}, ""},
		{"same", clientinfo.Client{Software: "apache-kafka-java", Idempotent: true}, ""},
		{"same", clientinfo.Client{ClientID: "aiokafka-producer-1", Idempotent: true, ProducedAt: now}, RestartSequenceGap},
		{"same", clientinfo.Client{ClientID: "aiokafka-producer-1", ProducedAt: now}, ""},
		{"rebuilt", clientinfo.Client{Software: "kgo", FetchedAt: now}, RestartNewTopicID},
		{"rebuilt", clientinfo.Client{Software: "apache-kafka-java", FetchedAt: now}, ""},
		{"lower", clientinfo.Client{FetchedAt: now}, RestartLowerOffsets},
		{"lower", clientinfo.Client{ProducedAt: now}, ""},
		{"higher", clientinfo.Client{FetchedAt: now}, ""},
		{"same", clientinfo.Client{FetchedAt: now - SilentMs}, RestartNotFetching},
	} {
		c.client.Topics = []string{c.topic}
		if got := RestartReason(c.client, ret, now); got != c.want {
			t.Errorf("%+v: %q, want %q", c.client, got, c.want)
		}
	}
}
