package guestreplicas

import (
	"fmt"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/takeover"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/source"
)

type ids = []types.BrokerID

const guest, spare, nobody = takeover.Guest, takeover.Spare, types.NoBroker

func testPlan() *meta.Return {
	return &meta.Return{ID: "r", Guest: true, Phase: meta.ReturnCopying, Topics: []meta.ReturnTopic{
		{Name: "new", Mode: meta.ModeCreate, Replicas: 2, Partitions: []meta.ReturnPartition{{End: 4}}},
		{Name: "old", Mode: meta.ModeTruncate, KafkaID: types.TopicID{1}, Partitions: []meta.ReturnPartition{
			{Begin: 10, End: 17, Assignment: ids{2, 1}, ProvedIn: 5, Verified: 30}, {},
		}},
	}}
}

func describe(p pass) (text string) {
	add := func(word string, partitions []types.TopicPartition) {
		if len(partitions) > 0 {
			text += word + ";"
		}
	}
	add("unclean", p.unclean)
	for _, m := range p.reassign {
		text += fmt.Sprint(m.Replicas, ";")
	}
	add("preferred", p.preferred)
	add("leaderless", p.leaderless)
	add("undecided", p.undecided)
	add("joining", p.joining)
	add("absent", p.absent)
	add("foreign", p.foreign)
	return text
}

func TestReleaseSteps(t *testing.T) {
	f := func(topic string, leader types.BrokerID, replicas, isr ids, move *source.Move, want ...string) {
		t.Helper()
		tp := types.TopicPartition{Topic: topic}
		at := placement{moves: map[types.TopicPartition]source.Move{}}
		at.Brokers = []source.Broker{{ID: 1}, {ID: 2}, {ID: 3}}
		at.Partitions = map[types.TopicPartition]source.Leadership{tp: {Leader: leader, Epoch: 1, Replicas: replicas, InSync: isr}}
		if move != nil {
			at.moves[tp] = *move
		}
		r := newRelease(Scope{Plan: testPlan()})
		for i, want := range want { // the metadata stays the same, as that of a broker which is behind
			p := r.next(at)
			if got := describe(p); got != want {
				t.Errorf("pass %d: got %q, want %q", i, got, want)
			}
			r.record(p, nil)
		}
	}
	leaving := &source.Move{Removing: ids{guest}}
	f("old", 2, ids{2, 1}, ids{1, 2}, nil, "")
	f("old", 1, ids{2, 1}, ids{1, 2}, nil, "preferred;", "")
	f("old", nobody, ids{guest, 2, 1}, nil, nil, "unclean;[2 1];leaderless;", "unclean;leaderless;joining;")
	f("old", nobody, ids{guest, 2, 1, spare}, ids{guest}, &source.Move{Adding: ids{spare}}, "unclean;[];leaderless;")
	f("old", 2, ids{guest, 2, 1}, ids{1, 2}, &source.Move{Adding: ids{guest}}, "[];")
	f("old", nobody, ids{guest, 2, 1}, ids{1}, nil, "[2 1];leaderless;")
	f("old", 2, ids{2, 1, guest}, ids{2}, leaving, "joining;")
	f("old", 2, ids{2, 9, guest}, ids{2}, leaving, "absent;")
	f("new", 3, ids{3, guest}, ids{3}, nil, "[3 1];")
	f("new", nobody, ids{guest, 9}, nil, nil, "[1 2];leaderless;")
	f("new", nobody, ids{1, 2, guest, 9}, nil, &source.Move{Adding: ids{1, 2}, Removing: ids{guest, 9}}, "unclean;leaderless;joining;")
	f("new", 1, ids{1, guest}, ids{1}, &source.Move{Adding: ids{1}, Removing: ids{guest}}, "[1];")
	f("other", 1, ids{1, guest}, ids{1}, &source.Move{Adding: ids{2}, Removing: ids{guest}}, "")
	f("other", nobody, ids{guest, 2, 1}, nil, nil, "foreign;", "foreign;")
	f("other", 3, ids{3, 1, 2, guest}, ids{3}, nil, "undecided;", "[3 1 2];")
	f("other", 3, ids{3, guest}, ids{3}, nil, "undecided;", "[3 1];", "joining;")
	f("other", 3, ids{3, 1, guest}, ids{3}, leaving, "", "")
	f("other", 3, ids{2, guest, 3}, ids{3}, &source.Move{Adding: ids{2}, Removing: ids{3}}, "undecided;", "[2 1];")
	f("other", nobody, ids{1, guest}, nil, leaving, "unclean;")
	f("other", nobody, ids{guest}, nil, &source.Move{Adding: ids{1}, Removing: ids{guest}}, "undecided;", "undecided;")
	f("other", nobody, ids{1, 9, guest}, nil, leaving, "absent;")
	f("other", nobody, ids{1, 2}, nil, nil, "")
}

func TestIsPlaced(t *testing.T) {
	f := func(replicas, isr ids, want bool) {
		t.Helper()
		if got := isPlaced(takeover.State{Replicas: replicas, ISR: isr}, 2, []takeover.Broker{{ID: 1}, {ID: 2}, {ID: 3}}); got != want {
			t.Errorf("%v with the ISR %v: got %v", replicas, isr, got)
		}
	}
	f(ids{1, 2}, ids{1, 2}, true)
	f(ids{1, 2, 3}, ids{1, 2, 3}, false)
	f(ids{1, guest}, ids{1}, false)
	f(ids{guest, 1}, ids{guest, 1}, false)
	f(ids{guest, 9}, ids{guest}, false)
	f(ids{1, 9}, ids{1}, false)
	f(ids{1}, ids{1}, false)
	f(ids{guest, 1, 2}, ids{guest}, true)
	f(ids{guest, 1, 2}, ids{1, 2}, true)
}

func TestABrokerThatListsTheGuestMayLackItsNewestTopics(t *testing.T) {
	var at placement
	at.Brokers = []source.Broker{{ID: 1}, {ID: guest}}
	if newRelease(Scope{Plan: testPlan()}).next(at).isLast() {
		t.Error("the release ends on metadata from before the guest has left")
	}
	if !newRelease(Scope{Plan: testPlan(), Topics: []string{"old"}}).next(at).isLast() {
		t.Error("the release of one topic waits for a guest that stays")
	}
}

func TestAGuestThatHasLeftMovesOnlyOtherTopics(t *testing.T) {
	var at placement
	onGuest := source.Leadership{Leader: nobody, Epoch: 1, Replicas: ids{guest}}
	at.Partitions = map[types.TopicPartition]source.Leadership{{Topic: "old"}: onGuest, {Topic: "other"}: onGuest}
	for want, brokers := range map[string][]source.Broker{"[1];": {{ID: 1}}, "": {{ID: 1}, {ID: guest}}} {
		at.Brokers = brokers
		r := newRelease(Scope{Plan: &meta.Return{}, Skips: func(topic string) bool { return topic == "old" }})
		r.next(at)
		if got := describe(r.next(at)); got != want {
			t.Errorf("with the brokers %v: got %q, want %q", brokers, got, want)
		}
	}
}
