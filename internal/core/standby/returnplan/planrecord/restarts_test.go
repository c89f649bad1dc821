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
		{Name: "lower", Mode: meta.ModeAppend, Partitions: shifted(9, 5)},
		{Name: "raised", ClientTopic: meta.ClientTopic{RaisesEpochs: true}},
		{Name: "rebuilt", Mode: meta.ModeRebuild}, {Name: "same", Mode: meta.ModeContinue}}}
	for _, c := range []struct {
		topic  string
		client clientinfo.Client
		want   string
	}{
		{"same", clientinfo.Client{TransactionalID: "x"}, RestartTransactional},
		{"staying", clientinfo.Client{TransactionalID: "x"}, ""},
		{"same", clientinfo.Client{Software: "confluent-kafka-python", Version: "2.8.0-rdkafka-2.8.0", Idempotent: true},
			RestartSequenceGap},
		{"same", clientinfo.Client{Software: "librdkafka", Version: "2.0.2"}, ""},
		{"same", clientinfo.Client{Software: "librdkafka", Version: "2.1.0"}, RestartLeaderEpoch},
		{"same", clientinfo.Client{Software: "librdkafka", Version: "mine"}, RestartLeaderEpoch},
		{"same", clientinfo.Client{Software: "confluent-kafka-python", Version: "2.8.0-rdkafka-2.6.1"}, RestartLeaderEpoch},
		{"raised", clientinfo.Client{Software: "librdkafka", Version: "2.3.0", ProducedAt: now}, ""},
		{"same", clientinfo.Client{Software: "apache-kafka-java", ProducedAt: now, Unacknowledged: true}, RestartLeaderEpoch},
		{"raised", clientinfo.Client{FetchedAt: now - SilentMs}, ""},
		{"rebuilt", clientinfo.Client{Software: "billing", FetchedAt: now}, RestartNewTopicID},
		{"rebuilt", clientinfo.Client{FetchedAt: now}, ""},
		{"same", clientinfo.Client{Software: "librdkafka", Version: "2.16.2", Idempotent: true, ProducedAt: now}, RestartSequenceGap},
		{"same", clientinfo.Client{ClientID: "app-StreamThread-1-producer", TransactionalID: "x"}, ""},
		{"same", clientinfo.Client{Software: "kgo", Idempotent: true}, ""},
		{"same", clientinfo.Client{Software: "apache-kafka-java", Idempotent: true}, ""},
		{"raised", clientinfo.Client{ClientID: "aiokafka-producer-1", Idempotent: true, ProducedAt: now}, RestartSequenceGap},
		{"raised", clientinfo.Client{ClientID: "aiokafka-producer-1", ProducedAt: now}, ""},
		{"same", clientinfo.Client{ClientID: "aiokafka-producer-1", ProducedAt: now}, RestartLeaderEpoch},
		{"rebuilt", clientinfo.Client{Software: "kgo", FetchedAt: now}, RestartNewTopicID},
		{"rebuilt", clientinfo.Client{Software: "apache-kafka-java", FetchedAt: now}, ""},
		{"lower", clientinfo.Client{FetchedAt: now}, RestartLowerOffsets},
		{"lower", clientinfo.Client{Software: "sarama", ProducedAt: now}, ""},
		{"higher", clientinfo.Client{FetchedAt: now}, ""},
		{"same", clientinfo.Client{FetchedAt: now - SilentMs}, RestartNotFetching},
	} {
		c.client.Topics = []string{c.topic}
		if got := RestartReason(c.client, ret, now); got != c.want {
			t.Errorf("%+v: %q, want %q", c.client, got, c.want)
		}
	}
}
