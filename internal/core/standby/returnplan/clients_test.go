package returnplan_test

import (
	"slices"
	"strings"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/clientinfo"
	. "tidemark/internal/core/standby/returnplan"
	"tidemark/internal/core/standby/returnplan/findings"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/returnplan/returnapi"
)

func TestAHookWithoutAddressesBlocksRunningClients(t *testing.T) {
	for name, c := range map[string]struct {
		hasAddresses, running, byOwner bool
		want                           string
	}{
		"only a hook":             {false, true, false, "mirror.route.addresses"},
		"with addresses":          {true, true, false, ""},
		"no client is running":    {false, false, false, ""},
		"the operator moves them": {false, true, true, ""},
	} {
		s := newSite(prefix)
		s.Clients = Clients{Move: true, HasHook: true, AreSentOn: c.hasAddresses}
		s.request.MoveClients = c.byOwner
		if c.running {
			s.Clients.Connected = []clientinfo.Client{{ClientID: "app"}}
		}
		expectBlocker(t, name, s.plan().Preview.Blockers, c.want)
	}
}

func TestThePreviewNamesFranzGoClientsThatStall(t *testing.T) {
	ret := &meta.Return{MoveClients: true, ClientCopy: meta.ClientCopy{Markers: true}, Topics: []meta.ReturnTopic{
		{Name: "same", Mode: meta.ModeContinue},
	}}
	facts := &Facts{Clients: Clients{At: 10_000, AreSentOn: true, Connected: []clientinfo.Client{
		{ClientID: "busy", Software: "kgo", ProducedAt: 9000, Topics: []string{"same"}},
		{ClientID: "shop", Software: "kgo", ProducedAt: 1, Topics: []string{"same"}},
		{ClientID: "member", Software: "kgo", Member: true, FetchedAt: 1, Topics: []string{"same"}},
		{ClientID: "java", Software: "apache-kafka-java", Member: true, ProducedAt: 1},
	}}}
	result := Resume(facts, returnapi.ReturnRequest{}, ret, returnapi.ReturnPlan{})
	if stalls := finding(result, findings.RestartStalled.Code); !strings.HasSuffix(stalls, ": shop.") {
		t.Errorf("%q", stalls)
	}
}

func TestALongSurveyMakesNoConsumerLookPaused(t *testing.T) {
	s := newSite(prefix)
	listedAt := s.Now - 2*planrecord.SilentMs
	s.Clients = Clients{Move: true, AreSentOn: true, At: listedAt, Connected: []clientinfo.Client{
		{ClientID: "running", FetchedAt: listedAt}, {ClientID: "paused", FetchedAt: listedAt - planrecord.SilentMs},
	}}
	want := []returnapi.ClientRestart{{ClientID: "paused", Reason: planrecord.RestartNotFetching}}
	if got := s.plan().Preview.Restarts; !slices.Equal(got, want) {
		t.Errorf("%+v", got)
	}
}

func TestThePreviewAndTheResultSayWhatARestartOfStreamsCosts(t *testing.T) {
	for id, pauses := range map[string]bool{"billing-1-StreamThread-1-consumer": true, "checkout": false} {
		ret := &meta.Return{MoveClients: true, ClientCopy: meta.ClientCopy{Markers: true}, Topics: []meta.ReturnTopic{{Name: "orders"}}}
		client := clientinfo.Client{ClientID: id, FetchedAt: 1}
		facts := &Facts{Clients: Clients{At: 1 + planrecord.SilentMs, AreSentOn: true, Connected: []clientinfo.Client{client}}}
		preview := finding(Resume(facts, returnapi.ReturnRequest{}, ret, returnapi.ReturnPlan{}), "streams-pause")
		done := &meta.Return{Phase: meta.ReturnDone}
		findings.Record(done, findings.Restart.About(id))
		if result := findings.Recorded(done); (preview != "") != pauses || (len(result) == 2) != pauses {
			t.Errorf("%s: the preview says %q, and the result %+v", id, preview, result)
		}
	}
}

func TestAnAppendWarnsOfConsumersThatKeepTheirOwnOffsets(t *testing.T) {
	for name, c := range map[string]struct {
		client   clientinfo.Client
		rebuilds bool
		warns    bool
	}{
		"a consumer without a group":  {client: clientinfo.Client{FetchedAt: 1}, warns: true},
		"a member of a group":         {client: clientinfo.Client{FetchedAt: 1, Member: true}},
		"a rebuild keeps the offsets": {client: clientinfo.Client{FetchedAt: 1}, rebuilds: true},
		"a producer":                  {client: clientinfo.Client{ProducedAt: 1}},
		"a consumer of another topic": {client: clientinfo.Client{FetchedAt: 1, Topics: []string{"other"}}},
	} {
		s := newReadSite(50)
		if !c.rebuilds {
			s.request.Append = []string{"t"}
		}
		c.client.ClientID = "ledger"
		s.Clients.Connected = []clientinfo.Client{c.client}
		series := s.series()
		got := finding(series[len(series)-1], findings.Renumbered.Code)
		if warns := strings.Contains(got, "offsets that they store: ledger"); warns != c.warns {
			t.Errorf("%s: %q", name, got)
		}
	}
}
