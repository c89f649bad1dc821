package tokafka

import (
	"strings"
	"testing"

	"tidemark/internal/broker/clients"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

func TestWhoIsStranded(t *testing.T) {
	const now = 10_000_000
	connected := []clients.Client{{ClientID: "producer", ProducedAt: now}, {ClientID: "consumer", FetchedAt: now}, {ClientID: "quiet", ProducedAt: now - 5000},
		{ClientID: "idle", ProducedAt: now - 2*activeMs}, {ClientID: "other", ProducedAt: now, Topics: []string{"stays"}}}
	for name, c := range map[string]struct {
		handoverAt, age types.Millis
		sendsOn         bool
		want            string
	}{
		"nothing sends them on": {1, 1000, false, "producer,consumer,quiet"},
		"they are sent on":      {1, 1000, true, "producer,consumer"},
		"without a handover":    {0, 1000, false, "producer,quiet"},
		"long afterwards":       {1, readersStrandedMs, true, "producer,quiet"},
	} {
		ret := &meta.Return{HandoverAt: c.handoverAt, OpenedAt: now - c.age, Topics: []meta.ReturnTopic{{Name: "t"}}}
		if got := strings.ReplaceAll(strings.Join(stranded(connected, ret, c.sendsOn, now), ","), " at ", ""); got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}
