package planning

import (
	"strings"
	"testing"

	"tidemark/internal/broker/clients"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/types"
)

func TestWhoNeedsARestart(t *testing.T) {
	const now = 100_000
	shifted := func(from, to types.Offset) []meta.ReturnPartition {
		return []meta.ReturnPartition{{Map: meta.OffsetMap{{From: from, To: to}}}}
	}
	ret := &meta.Return{Topics: []meta.ReturnTopic{{Name: "higher", Mode: meta.ModeAppend, Partitions: shifted(5, 9)},
		{Name: "lower", Mode: meta.ModeAppend, Partitions: shifted(9, 5)}, {Name: "rebuilt", Mode: meta.ModeRebuild}, {Name: "same", Mode: meta.ModeContinue}}}
	for _, c := range []struct {
		topic  string
		client clients.Client
		want   string
	}{
		{"same", clients.Client{TransactionalID: "x"}, planrecord.RestartTransactional},
		{"staying", clients.Client{TransactionalID: "x"}, ""},
		{"same", clients.Client{Software: "confluent-kafka-python", Idempotent: true}, planrecord.RestartSequenceGap},
		{"same", clients.Client{Software: "librdkafka"}, ""},
		{"same", clients.Client{Software: "kgo", Idempotent: true}, ""},
		{"rebuilt", clients.Client{Software: "kgo", FetchedAt: now}, planrecord.RestartNewTopicID},
		{"rebuilt", clients.Client{Software: "apache-kafka-java", FetchedAt: now}, ""},
		{"lower", clients.Client{FetchedAt: now}, planrecord.RestartLowerOffsets},
		{"lower", clients.Client{ProducedAt: now}, ""},
		{"higher", clients.Client{FetchedAt: now}, ""},
		{"same", clients.Client{FetchedAt: now - planrecord.SilentMs}, planrecord.RestartNotFetching},
	} {
		c.client.Topics = []string{c.topic}
		if got := planrecord.RestartReason(c.client, ret, now); got != c.want {
			t.Errorf("%+v: %q, want %q", c.client, got, c.want)
		}
	}
}

func TestThePreviewNamesFranzGoClientsThatStallOrReread(t *testing.T) {
	shifted := meta.ReturnPartition{Map: meta.OffsetMap{{From: 5, To: 25}}}
	p := &planner{ret: &meta.Return{Topics: []meta.ReturnTopic{
		{Name: "orders", Mode: meta.ModeAppend, Partitions: []meta.ReturnPartition{shifted, shifted}},
		{Name: "same", Mode: meta.ModeContinue},
	}}}
	p.explainFranzGo([]clients.Client{
		{ClientID: "shop", Software: "kgo", ProducedAt: 1, Topics: []string{"same"}},
		{ClientID: "billing", Software: "kgo", Member: true, FetchedAt: 1, Topics: []string{"orders"}},
		{ClientID: "unshifted", Software: "kgo", Member: true, FetchedAt: 1, Topics: []string{"same"}},
		{ClientID: "java", Software: "apache-kafka-java", Member: true, ProducedAt: 1},
	}, 1)
	notes := p.notes.Messages()
	if len(notes) != 2 || !strings.HasSuffix(notes[0], ": shop.") || !strings.HasSuffix(notes[1], ": billing.") ||
		!strings.Contains(notes[1], "up to 40 records") {
		t.Errorf("%q", notes)
	}
}
