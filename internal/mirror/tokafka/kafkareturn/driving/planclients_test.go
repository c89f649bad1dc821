package driving

import (
	"slices"
	"testing"

	"tidemark/internal/broker/clients"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/clientinfo"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
)

func TestWhomAHandoverWaitsFor(t *testing.T) {
	const now = 100_000
	unprepared := []clients.Client{{ClientID: "fetching", FetchedAt: now}, {ClientID: "paused", FetchedAt: 1}, {ClientID: "member", FetchedAt: 1},
		{ClientID: "elsewhere", FetchedAt: 1}, {ClientID: "app-restore-consumer", FetchedAt: 1}}
	connected := clientinfo.Merge(append([]clients.Client{
		{ClientID: "member", Member: true}, {ClientID: "elsewhere", FetchedAt: now},
	}, unprepared...))
	got := awaitedConsumers(tasks.Report{Unprepared: unprepared}, connected, &meta.Return{HandoverAt: now}, now)
	if !slices.Equal(got, []string{"fetching", "paused"}) {
		t.Error(got)
	}
}

func TestAJavaMemberWithABacklogDoesNotHaltTheHandover(t *testing.T) {
	lowered := []meta.ReturnPartition{{Map: meta.OffsetMap{{From: 9, To: 5}}}}
	ret := &meta.Return{HandoverAt: 1, Topics: []meta.ReturnTopic{
		{Name: "lower", Mode: meta.ModeAppend, Partitions: lowered}, {Name: "same"},
	}}
	const late = 1 + planrecord.SilentMs
	for name, c := range map[string]struct {
		software, topic string
		member          bool
		now             types.Millis
		awaited         int
	}{
		"a Java member":  {"apache-kafka-java", "same", true, late, 0},
		"at first":       {"apache-kafka-java", "same", true, late - 1, 1},
		"no group":       {"apache-kafka-java", "same", false, late, 1},
		"lower offsets":  {"apache-kafka-java", "lower", true, late, 1},
		"another client": {"librdkafka", "same", true, late, 1},
	} {
		list := []clients.Client{{Software: c.software, Topics: []string{c.topic}, Member: c.member, FetchedAt: c.now}}
		if got := awaitedConsumers(tasks.Report{Unprepared: list}, list, ret, c.now); len(got) != c.awaited {
			t.Errorf("%s: %d consumers are awaited", name, len(got))
		}
	}
}

func TestAJavaConsumerThatWillNotRejoinIsAwaited(t *testing.T) {
	const handoverAt, now = 1000, 100_000
	ret := &meta.Return{HandoverAt: handoverAt, Topics: []meta.ReturnTopic{{Name: "t"}}}
	for name, c := range map[string]struct {
		sendsHeartbeats    bool
		released, fetchers int
		silentSince        types.Millis
		awaited            int
	}{
		"a member":                           {true, 1, 1, handoverAt, 0},
		"two members":                        {true, 2, 2, handoverAt, 0},
		"a member of a group that stays":     {true, 0, 1, 1, 1},
		"another consumer with its id":       {true, 1, 2, 1, 1},
		"no group, and a paused partition":   {false, 0, 1, handoverAt, 1},
		"no group, and a former leader here": {false, 0, 1, 1, 0},
	} {
		whole := clients.Client{Software: "apache-kafka-java", Member: c.sendsHeartbeats, FetchedAt: now}
		found := tasks.Report{
			Unprepared: []clients.Client{{Software: whole.Software, FetchedAt: c.silentSince}},
			Members:    map[string]int{whole.Key(): c.released}, Fetchers: map[string]int{whole.Key(): c.fetchers},
		}
		if got := awaitedConsumers(found, []clients.Client{whole}, ret, now); len(got) != c.awaited {
			t.Errorf("%s: %d consumers are awaited", name, len(got))
		}
	}
}
