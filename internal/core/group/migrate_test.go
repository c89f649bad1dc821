package group

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"tidemark/internal/core/errcode"
	"tidemark/internal/core/group/consumer"
)

// migrant is a consumer of either protocol that owns what it was last assigned.
type migrant struct {
	id, instance                string
	modern, cooperative, rejoin bool
	epoch                       int32
	owned                       []consumer.Partition
	pending                     RequestID
}

type migration struct {
	*rig
	members []*migrant
}

func (g *migration) enable() {
	g.table.cfg.Migration = Migration{Upgrade: true, Downgrade: true}
}

func (g *migration) send(m *migrant, event func(RequestID) Event) {
	g.ask(func(id RequestID) Event { m.pending = id; return event(id) })
}

// act has a member read its response or send its next request.
func (g *migration) act(m *migrant) {
	switch {
	case m.pending != 0:
		if response, ok := g.answers[m.pending]; ok {
			m.pending = 0
			g.receive(m, response)
		}
	case m.modern:
		h := consumer.Heartbeat{MemberID: m.id, Epoch: m.epoch, RebalanceTimeout: 5000, Topics: []string{"t"}, HasTopics: true, Owned: m.owned, HasOwned: true}
		g.send(m, func(id RequestID) Event { return ConsumerHeartbeat{Request: id, Group: "g", Heartbeat: h} })
	case m.rejoin:
		if !m.cooperative {
			m.owned = nil
		}
		owned := consumer.Partitions{}
		for _, p := range m.owned {
			owned[p] = 0
		}
		data := append([]byte{0, 1, 0, 0, 0, 1, 0, 1, 't', 0, 0, 0, 0}, writeAssignment(0, owned, fourPartitions{})[2:]...)
		g.send(m, func(id RequestID) Event {
			return Join{Request: id, Group: "g", MemberID: m.id, InstanceID: m.instance, FreshMemberID: fmt.Sprint("c", id), RequireKnownMember: true,
				SessionTimeout: 5000, ProtocolType: "consumer", Protocols: []Protocol{{Name: "p", Metadata: data}}}
		})
	default:
		g.send(m, func(id RequestID) Event {
			return Heartbeat{Request: id, Group: "g", MemberID: m.id, InstanceID: m.instance, Generation: m.epoch}
		})
	}
}

func (g *migration) receive(m *migrant, response Response) {
	var code errcode.Code
	switch r := response.(type) {
	case ConsumerHeartbeatResponse:
		if code = r.Code; code == errcode.None {
			m.epoch, m.owned = r.Epoch, r.Assignment
		}
	case JoinResponse:
		if code = r.Code; code == errcode.MemberIDRequired {
			m.id = r.MemberID
		} else if code == errcode.None {
			m.id, m.epoch = r.MemberID, r.Generation
			g.send(m, func(id RequestID) Event {
				return Sync{Request: id, Group: "g", MemberID: m.id, Generation: m.epoch, Assignments: assignInTurn(r.Members)}
			})
		}
	case SyncResponse:
		if code = r.Code; code == errcode.None {
			assigned, _ := readAssignment(r.Assignment, fourPartitions{})
			m.rejoin = slices.ContainsFunc(m.owned, func(p consumer.Partition) bool { return !slices.Contains(assigned, p) })
			m.owned = assigned
		}
	case CodeResponse:
		code, m.rejoin = r.Code, r.Code != errcode.None
	}
	if code == errcode.UnknownMemberID && m.epoch == 0 {
		m.id = ""
	} else if !slices.Contains([]errcode.Code{errcode.None, errcode.MemberIDRequired, errcode.RebalanceInProgress, errcode.CoordinatorNotAvailable}, code) {
		g.t.Fatalf("%+v lost its membership: %T %v", m, response, code)
	}
}

// assignInTurn is a cooperative assignor: it withholds a partition that another member owns.
func assignInTurn(members []JoinMember) (all []Assignment) {
	for i, m := range members {
		set := consumer.Partitions{}
		for n := i; n < 4; n += len(members) {
			set[consumer.Partition{Topic: topicT.ID, Number: int32(n)}] = 0
		}
		for j, other := range members {
			s, _ := readSubscription(other.Metadata, fourPartitions{})
			maps.DeleteFunc(set, func(p consumer.Partition, _ int32) bool { return i != j && slices.Contains(s.owned, p) })
		}
		all = append(all, Assignment{m.MemberID, writeAssignment(0, set, fourPartitions{})})
	}
	return all
}

// run takes random steps, checks that no partition has two owners, and returns how many are owned.
func (g *migration) run(random *rand.Rand, steps int, faults bool) int {
	owners := map[consumer.Partition]bool{}
	for range steps {
		if g.hold, g.fail = faults && random.IntN(3) > 0, errcode.None; faults && random.IntN(6) == 0 {
			g.fail = errcode.CoordinatorNotAvailable
		}
		g.step(Tick{})
		g.act(g.members[random.IntN(len(g.members))])
		clear(owners)
		for _, m := range g.members {
			for _, p := range m.owned {
				if owners[p] {
					g.t.Fatalf("partition %d has two owners", p.Number)
				}
				owners[p] = true
			}
		}
	}
	return len(owners)
}

// settle checks that the group converges, and that it does not change when its compacted log is loaded.
func (g *migration) settle(random *rand.Rand, upgraded bool) {
	g.run(random, 60, true)
	for range 2 {
		if owned := g.run(random, 400, false); owned != 4 || upgraded != (g.table.group("g").consumer != nil) {
			g.t.Fatalf("%d partitions are owned; want upgraded=%v", owned, upgraded)
		}
		for _, m := range g.members {
			if code := g.commit(m.id, m.epoch, m.modern); code != errcode.None || len(m.owned) == 0 {
				g.t.Fatalf("%+v commits: %v", m, code)
			}
		}
		g.load(g.compacted())
		g.enable()
	}
}

func TestOnlineMigration(t *testing.T) {
	for seed := range uint64(200) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			random, g := rand.New(rand.NewPCG(seed, 0)), &migration{rig: newRig(t)}
			g.enable()
			modern := &migrant{id: "m", modern: true}
			for _, m := range []*migrant{{}, {instance: "static"}, modern, {}} {
				m.rejoin, m.cooperative = true, seed%2 == 0
				g.members = append(g.members, m)
				g.run(random, random.IntN(30), true)
			}
			g.settle(random, true)
			g.want("leave", g.beat("m", consumer.LeaveEpoch).Code, errcode.None)
			g.members = slices.Delete(g.members, 2, 3)
			g.settle(random, false)
		})
	}
}

func TestClassicMemberThatDoesNotRejoinIsRemoved(t *testing.T) {
	m := &migrant{rejoin: true}
	g := &migration{rig: newRig(t), members: []*migrant{m}}
	g.enable()
	g.run(rand.New(rand.NewPCG(1, 0)), 10, false)
	g.want("upgrade", g.beat("m", consumer.JoinEpoch).Code, errcode.None)
	for _, want := range []errcode.Code{errcode.RebalanceInProgress, errcode.RebalanceInProgress, errcode.UnknownMemberID} {
		r := g.ask(func(id RequestID) Event {
			return Heartbeat{Request: id, Group: "g", MemberID: m.id, Generation: m.epoch}
		})
		g.want("heartbeat", r.(CodeResponse).Code, want)
		g.now += 3000
	}
}

func TestUnreadableSubscriptionPreventsAnUpgrade(t *testing.T) {
	g := &migration{rig: newRig(t)}
	g.enable()
	g.want("join", g.join(""), errcode.None)
	if r := g.beat("m", consumer.JoinEpoch); !strings.Contains(r.Message, "custom assignor") || g.table.group("g").consumer != nil {
		t.Errorf("%+v", r)
	}
}

func TestClassicMemberGetsItsAssignmentInTheVersionOfItsSubscription(t *testing.T) {
	for version, want := range map[byte]byte{0: 0, 2: 2, 9: 3} {
		g := &migration{rig: newRig(t)}
		g.enable()
		g.want("the first member", g.beat("m", consumer.JoinEpoch).Code, errcode.None)
		join := func(member string, metadata ...byte) JoinResponse {
			return g.ask(func(id RequestID) Event {
				return Join{Request: id, Group: "g", MemberID: member, FreshMemberID: "c", RequireKnownMember: true,
					SessionTimeout: 5000, ProtocolType: "consumer", Protocols: []Protocol{{Name: "p", Metadata: metadata}}}
			}).(JoinResponse)
		}
		g.want("a request for an id, without a subscription", join("").Code, errcode.MemberIDRequired)
		joined := join("c", 0, version, 0, 0, 0, 1, 0, 1, 't', 0, 0, 0, 0)
		synced := g.ask(func(id RequestID) Event {
			return Sync{Request: id, Group: "g", MemberID: "c", Generation: joined.Generation}
		}).(SyncResponse)
		if synced.Code != errcode.None || synced.Assignment[1] != want {
			t.Errorf("version %d: %+v", version, synced)
		}
		g.want("a join without a subscription", join("c").Code, errcode.InconsistentGroupProtocol)
	}
}
