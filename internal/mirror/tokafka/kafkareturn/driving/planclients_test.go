package driving

import (
	"slices"
	"testing"

	"tidemark/internal/broker/clients"
	"tidemark/internal/core/standby/clientinfo"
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
