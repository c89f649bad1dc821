package arrivals

import (
	"slices"
	"strings"
	"testing"

	"tidemark/internal/broker/clients"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/txn"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
)

func TestWhereProducersAre(t *testing.T) {
	sc := scope{mirror: &meta.MirrorRecord{Name: "m"}, failoverAt: 100, promotions: map[types.TopicPartition]*meta.PromotionRecord{{Topic: "promoted"}: {}, {Topic: "mirrored"}: nil}}
	all := seen{Connected: []clients.Client{{TransactionalID: "adopted"}, {ClientID: "plain"}}, Writes: []write{
		{Producer: 1, Topic: "promoted", Before: 90},
		{Producer: 2, Topic: "promoted", Before: 90},
		{Producer: 3, Topic: "mirrored", Before: 90},
		{Producer: 4, Topic: "promoted", After: 110}, {Producer: 4, Topic: "promoted", Here: 120},
		{Producer: 5, Topic: "promoted", After: 130}, {Producer: 5, Topic: "promoted", Here: 120},
		{Producer: -1, Topic: "promoted", After: 140},
	}}
	r := summarize(sc, 0, all, atSource{offsets: map[string]int64{"promoted": 7}}, func(id types.ProducerID) string {
		return map[types.ProducerID]string{2: "adopted"}[id]
	})
	got := make([]string, 5)
	for _, p := range r.Producers {
		got[p.ProducerID-1] = p.State
	}
	if want := []string{"missing", "arrived", "at-source", "arrived", "at-source"}; !slices.Equal(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
	if want := (status.SourceWrites{Topic: "promoted", Offsets: 7, LastAt: 140, Anonymous: true}); !slices.Equal(r.SourceWrites, []status.SourceWrites{want}) {
		t.Errorf("%+v", r.SourceWrites)
	}
}

func TestAGroupWithMembersAtBothClustersIsNamed(t *testing.T) {
	all := seen{Groups: []status.GroupArrival{
		{Group: "both", MembersHere: true}, {Group: "here", MembersHere: true}, {Group: "there"},
	}}
	there := atSource{occupied: map[string]bool{"both": true, "there": true}}
	r := summarize(scope{mirror: &meta.MirrorRecord{}, failoverAt: 1}, 0, all, there, nil)
	if text := strings.Join(r.Message, " "); !strings.Contains(text, "2 at the source") ||
		!strings.Contains(text, "the source lists members too: both.") {
		t.Error(text)
	}
}

func TestAnUncheckedSourceIsNotCalledQuiet(t *testing.T) {
	for _, checked := range []bool{false, true} {
		r := summarize(scope{mirror: &meta.MirrorRecord{}, failoverAt: 1}, 0, seen{}, atSource{checked: checked}, nil)
		if text := strings.Join(r.Message, " "); strings.Contains(text, "no writes") != checked {
			t.Errorf("checked %t: %s", checked, text)
		}
	}
}

func TestAPromotionsAbortIsNoArrival(t *testing.T) {
	promotion := &meta.PromotionRecord{LogEnd: 10, At: 1000}
	for _, c := range []struct {
		last types.Offset
		at   types.Millis
		want bool
	}{{9, 9000, false}, {10, 1, true}, {-1, 1001, false}, {-1, 9000, true}} {
		if got := wroteHere(txn.Producer{LastTimestamp: c.at}, c.last, promotion); got != c.want {
			t.Errorf("%+v", c)
		}
	}
}

func TestAPromotionsMarkerIsNoWriteAtTheSource(t *testing.T) {
	promotion := &meta.PromotionRecord{At: 900, SourceSeenAt: 500}
	for last, want := range map[types.Millis]types.Millis{400: 400, 901: 500} {
		if got := lastAtSource(txn.Producer{LastTimestamp: last}, promotion); got != want {
			t.Errorf("a producer's time %d is shown as %d, want %d", last, got, want)
		}
	}
}

func TestAHookHasClosedTheMembersConnections(t *testing.T) {
	sc := scope{mirror: &meta.MirrorRecord{Route: &meta.Route{Target: meta.RouteStandby, State: meta.RouteDone, At: 1000}}}
	if g := (status.GroupArrival{}); !sc.mayListFormerMembers(g, 2000) || sc.mayListFormerMembers(g, 1000+sessionGrace) {
		t.Error("the source's members must not count for a session's time, and only for that")
	}
}

func TestOnlyASilentProducerWithAForeignHighIDIsAnEarlierReturn(t *testing.T) {
	const own, foreign = 1<<62 + 1<<32, 1<<62 + 2<<32
	sc := scope{mirror: &meta.MirrorRecord{Return: &meta.Return{StartedAt: 100}}, ownProducers: own}
	for _, c := range []struct {
		id   types.ProducerID
		at   types.Millis
		want bool
	}{{foreign, 90, true}, {foreign, 110, false}, {own + 5, 90, false}, {5, 90, false}} {
		if got := sc.isEarlierReturn(txn.Producer{ID: c.id, LastTimestamp: c.at}); got != c.want {
			t.Errorf("%+v", c)
		}
	}
}
