package streams

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"

	"tidemark/internal/core/errcode"
	"tidemark/internal/core/group/consumer"
	"tidemark/internal/core/types"
)

type fakeTopics struct {
	consumer.Topics
	counts map[string]int32
}

func (f fakeTopics) Version() int64 { return int64(len(f.counts)) }

func (f fakeTopics) ByName(name string) (consumer.Topic, bool) {
	return consumer.Topic{Name: name, Partitions: f.counts[name]}, f.counts[name] > 0
}

// joinTopology repartitions "left", and joins it with "right" into a store.
func joinTopology() *Topology {
	return &Topology{Subtopologies: []Subtopology{
		{ID: "0", Sources: []string{"left"}, RepartitionSinks: []string{"keyed"}},
		{ID: "1", Sources: []string{"right"}, RepartitionSources: []InternalTopic{{Name: "keyed"}},
			Changelogs: []InternalTopic{{Name: "store"}}, Copartitions: []Copartition{{[]int16{0}, []int16{0}}}},
	}}
}

func readyEnv() Env {
	topics := fakeTopics{counts: map[string]int32{"left": 2, "right": 5, "keyed": 5, "store": 5}}
	return Env{consumer.Env{Now: 1, Topics: topics}, Settings{SessionTimeout: 45_000, MaxSize: 100}}
}

// thread is a member that applies each assignment at once.
type thread struct {
	id, process   string
	epoch         int32
	tasks, former Tasks
	offsets       Offsets
}

func (m *thread) request() Heartbeat {
	h := Heartbeat{MemberID: m.id, Epoch: m.epoch, RebalanceTimeout: 60_000, ProcessID: &m.process, Owned: Tasks{}, Offsets: m.offsets}
	maps.Copy(h.Owned, m.tasks)
	if m.epoch == 0 {
		h.Topology = joinTopology()
		h.Former = m.former
	}
	return h
}

func (m *thread) receive(a Answer, refused *Refusal) {
	m.epoch = a.Epoch
	if refused != nil || a.Tasks != nil {
		m.tasks = a.Tasks
	}
}

func settle(t *testing.T, g *Group, env Env, threads ...*thread) {
	t.Helper()
	for range 6 {
		for _, m := range threads {
			m.receive(g.Heartbeat(env, m.request()))
			g.Keep()
		}
	}
	if g.State() != consumer.GroupStable {
		t.Fatalf("the group is %s", g.State())
	}
}

func TestStatusFollowsTheTopics(t *testing.T) {
	for _, c := range []struct {
		counts  map[string]int32
		want    StatusCode
		missing []InternalTopic
	}{
		{map[string]int32{"left": 2}, MissingSourceTopics, nil},
		{map[string]int32{"left": 2, "right": 5, "store": 4}, IncorrectlyPartitionedTopics, nil},
		{map[string]int32{"left": MaxTasks, "right": 5}, IncorrectlyPartitionedTopics, nil},
		{map[string]int32{"left": 2, "right": 5}, MissingInternalTopics,
			[]InternalTopic{{Name: "keyed", Partitions: 5}, {Name: "store", Partitions: 5}}},
	} {
		g, env, m := NewGroup("g"), readyEnv(), &thread{id: "a"}
		env.Topics = fakeTopics{counts: c.counts}
		a, refused := g.Heartbeat(env, m.request())
		if refused != nil || a.Statuses[0].Code != c.want || !reflect.DeepEqual(a.Missing, c.missing) || len(a.Tasks) > 0 {
			t.Errorf("with %v: %+v, %v", c.counts, a, refused)
		}
		m.receive(a, refused)
		settle(t, g, readyEnv(), m)
		if len(m.tasks) != 7 {
			t.Errorf("once the topics fit, the member has %v", m.tasks)
		}
	}
}

func TestAnInvalidTopologyLeavesNothingBehind(t *testing.T) {
	for name, damage := range map[string]func(s []Subtopology){
		"no input":        func(s []Subtopology) { s[0].Sources = nil },
		"no writer":       func(s []Subtopology) { s[0].RepartitionSinks = nil },
		"repeated id":     func(s []Subtopology) { s[0].ID = "1" },
		"changelog count": func(s []Subtopology) { s[1].Changelogs[0].Partitions = 1 },
		"negative count":  func(s []Subtopology) { s[1].RepartitionSources[0].Partitions = -1 },
		"repeated config": func(s []Subtopology) { s[1].Changelogs[0].Configs = make([]Pair, 2) },
		"repeated topic":  func(s []Subtopology) { s[1].Changelogs = make([]InternalTopic, 2) },
		"index":           func(s []Subtopology) { s[1].Copartitions[0].Sources[0] = 1 },
		"size":            func(s []Subtopology) { s[0].ID = strings.Repeat("x", MaxTopologyBytes) },
	} {
		g, h := NewGroup("g"), (&thread{id: "a"}).request()
		damage(h.Topology.Subtopologies)
		refused := h.Validate("g")
		if refused == nil {
			_, refused = g.Heartbeat(readyEnv(), h)
		}
		if refused == nil || refused.Code != errcode.StreamsInvalidTopology || g.Exists() {
			t.Errorf("%s: %v", name, refused)
		}
	}
}

func TestARepeatedClientTagIsRejected(t *testing.T) {
	h := (&thread{id: "a"}).request()
	h.Tags = []Pair{{"zone", "a"}, {"zone", "b"}}
	if refused := h.Validate("g"); refused == nil || refused.Code != errcode.InvalidRequest {
		t.Errorf("got %v", refused)
	}
}

func TestTasksReturnToTheirStateWhenMembersArriveOneByOne(t *testing.T) {
	before := []Tasks{
		{{"1", 4}: Active, {"1", 3}: Active},
		{{"1", 0}: Active, {"0", 1}: Active, {"1", 2}: Active},
		{{"1", 1}: Active, {"0", 0}: Active},
	}
	g := NewGroup("g")
	var threads []*thread
	for i, tasks := range before {
		threads = append(threads, &thread{id: fmt.Sprint(i), process: fmt.Sprint(i), former: tasks})
		settle(t, g, readyEnv(), threads...)
	}
	for _, m := range threads {
		if !maps.Equal(m.tasks, m.former) {
			t.Errorf("member %s had %v, and has %v", m.id, m.former, m.tasks)
		}
	}
}

func TestANewMemberGetsTheTasksWhoseStateItReports(t *testing.T) {
	g, a := NewGroup("g"), &thread{id: "a", process: "a"}
	settle(t, g, readyEnv(), a)
	earlier := a.epoch
	b := &thread{id: "b", process: "b", offsets: Offsets{{"1", 0}: 9, {"1", 1}: 9}}
	settle(t, g, readyEnv(), a, b)
	if b.tasks[Task{"1", 0}] != Active || b.tasks[Task{"1", 1}] != Active {
		t.Errorf("the new member has %v", b.tasks)
	}
	for topic, want := range map[string]errcode.Code{"left": errcode.None, "right": errcode.StaleMemberEpoch} {
		if got := g.CheckCommit("a", earlier, []types.TopicPartition{{Topic: topic}}); got != want {
			t.Errorf("a commit to %s in the earlier epoch gets %v", topic, got)
		}
	}
}

func requireExclusive(t *testing.T, seed uint64, threads []*thread) (active, standby int) {
	t.Helper()
	for i, m := range threads {
		for task, role := range m.tasks {
			if role == Active {
				active++
			} else {
				standby++
			}
			for _, other := range threads[:i] {
				theirs, holds := other.tasks[task]
				if holds && (other.process == m.process || role == Active && theirs == Active) {
					t.Fatalf("seed %d: %s and %s both have %v", seed, m.id, other.id, task)
				}
			}
		}
	}
	return active, standby
}

func TestTasksStayExclusiveThroughLostResponsesFailedWritesAndLoads(t *testing.T) {
	for seed := range uint64(100) {
		random := rand.New(rand.NewPCG(seed, 0))
		g, env := NewGroup("g"), readyEnv()
		env.Standbys = 1
		var threads []*thread
		for i := range 5 {
			threads = append(threads, &thread{id: fmt.Sprint(i), process: fmt.Sprint(i / 2)})
		}
		var log []Record
		for range 200 {
			m := threads[random.IntN(len(threads))]
			h := m.request()
			if m.epoch > 0 && random.IntN(10) == 0 {
				h.Epoch = -1
				m.receive(Answer{}, &Refusal{})
			}
			answer, refused := g.Heartbeat(env, h)
			fate := random.IntN(12)
			if fate != 0 {
				log = append(log, g.Changes()...)
			}
			switch {
			case fate <= 1:
				g.Drop()
			case fate == 2:
				g = NewGroup("g")
				for _, r := range log {
					g.Replay(r)
				}
				g.Loaded(env)
			case fate == 3, h.Epoch < 0:
				g.Keep()
			default:
				g.Keep()
				m.receive(answer, refused)
			}
			requireExclusive(t, seed, threads)
		}
		settle(t, g, env, threads...)
		if active, standby := requireExclusive(t, seed, threads); active != 7 || standby != 5 {
			t.Fatalf("seed %d ends with %d active and %d standby tasks", seed, active, standby)
		}
		env.Now += env.SessionTimeout
		if expired := g.Expire(env); len(expired) != len(threads) || g.State() != consumer.GroupEmpty {
			t.Fatalf("seed %d: only %v have expired", seed, expired)
		}
	}
}
