package driving

import (
	"slices"
	"testing"

	"tidemark/internal/broker/clients"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/clientinfo"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/types"
)

func TestWhomAHandoverWaitsFor(t *testing.T) {
	const now = 100_000
	unprepared := []clients.Client{{ClientID: "fetching", FetchedAt: now}, {ClientID: "paused", FetchedAt: 1}, {ClientID: "member", FetchedAt: 1},
		{ClientID: "elsewhere", FetchedAt: 1}, {ClientID: "app-restore-consumer", FetchedAt: 1}}
	connected := clientinfo.Merge(append([]clients.Client{
		{ClientID: "member", Member: true}, {ClientID: "elsewhere", FetchedAt: now},
	}, unprepared...))
	if got := awaitedConsumers(unprepared, connected, now); !slices.Equal(got, []string{"fetching", "paused"}) {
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
		if got := withoutSlowMembers(slices.Clone(list), list, ret, c.now); len(got) != c.awaited {
			t.Errorf("%s: %d consumers are awaited", name, len(got))
		}
	}
}
