// Package streams is the pure state machine of one streams group (KIP-1071).
//
// It works like package consumer: every change is a record, which can be undone until it is durable. Its members get
// tasks instead of partitions. An active task has one owner, and no two members of one process hold the same task.
package streams

import (
	"maps"
	"slices"

	"tidemark/internal/core/errcode"
	"tidemark/internal/core/group/consumer"
	"tidemark/internal/core/group/membership"
	"tidemark/internal/core/types"
)

// Refusal is the error code and the message of a rejected request.
type Refusal = membership.Refusal

// Settings are a group's streams.* configs.
type Settings struct {
	SessionTimeout, HeartbeatInterval types.Millis
	InitialDelay, AssignmentInterval  types.Millis
	TaskOffsetInterval                types.Millis
	RecoveryLag                       int64
	MaxSize, Standbys                 int32
	RackTags                          []string
}

// Env is the time, the topics and the settings of one step.
type Env struct {
	consumer.Env
	Settings
}

// Group is one streams group. It is not safe for concurrent use.
type Group struct {
	membership.Journal[Record]
	id string

	// values is the stored state, and the fields after it are indexes.
	values   map[membership.Key]any
	topology *Topology
	readers  map[string]string // the subtopology that consumes each topic
	members  map[string]*Profile
	static   membership.Instances
	holders  map[Task][]string

	deadlines membership.Deadlines
	sessions  map[string]*session
	// layout is nil, or belongs to the topics of topicsVersion.
	layout        *layout
	topicsVersion int64
	// assignAfter is the earliest time for the next target assignment.
	assignAfter   types.Millis
	shutdownBy    string
	endpointEpoch int32
	// endpoints caches the list of endpointEpoch.
	endpoints []EndpointPartitions
}

// NewGroup returns a group without any record.
func NewGroup(id string) *Group {
	g := &Group{
		id: id, values: map[membership.Key]any{}, members: map[string]*Profile{}, static: membership.Instances{},
		holders: map[Task][]string{}, sessions: map[string]*session{},
	}
	key := func(r Record) membership.Key { return r.Key }
	current := func(k membership.Key) Record { return Record{k, g.values[k]} }
	g.Journal = membership.NewJournal(key, current, g.Replay)
	g.deadlines = membership.NewDeadlines(func(member string) (int32, bool) {
		p := g.position(member)
		return p.Epoch, len(p.Revoking) > 0
	})
	return g
}

// Size returns the number of members.
func (g *Group) Size() int { return len(g.members) }

// Exists reports whether the log may hold a record of the group.
func (g *Group) Exists() bool { return len(g.values) > 0 || !g.IsDurable() }

// Topology returns nil before the first join.
func (g *Group) Topology() *Topology { return g.topology }

// Epoch returns the group epoch.
func (g *Group) Epoch() int32 { return g.epoch().Epoch }

// ChangedAt returns the wall time at which the group epoch was last raised.
func (g *Group) ChangedAt() types.Millis { return g.epoch().Time }

// Subscribes reports whether the group has members and consumes a topic.
func (g *Group) Subscribes(topic string) bool {
	_, reads := g.readers[topic]
	return reads && g.Size() > 0
}

// NotReady is the state of a group whose topics do not fit its topology.
const NotReady consumer.GroupState = "NotReady"

// State returns the group's state.
func (g *Group) State() consumer.GroupState {
	switch {
	case g.Size() == 0:
		return consumer.GroupEmpty
	case g.epoch().Validated != g.topology.Epoch:
		return NotReady
	case g.Epoch() > g.targetEpoch():
		return consumer.GroupAssigning
	}
	for id := range g.members {
		if p := g.position(id); p.State != Reconciled || p.Epoch != g.targetEpoch() {
			return consumer.GroupReconciling
		}
	}
	return consumer.GroupStable
}

func (g *Group) memberIDs() []string { return slices.Sorted(maps.Keys(g.members)) }

func (g *Group) session(member string) *session {
	if g.sessions[member] == nil {
		g.sessions[member] = &session{}
	}
	return g.sessions[member]
}

// Loaded ends the replay, and starts the members' sessions. A damaged log can lack a member's profile or the
// topology. Those members are dropped, and join again.
func (g *Group) Loaded(env Env) {
	for key := range g.values {
		isOrphan := key.Name != "" && g.members[key.Name] == nil
		if isOrphan || g.topology == nil {
			g.Replay(Record{Key: key})
			g.Doubt([]Record{{Key: key}})
		}
	}
	for id, m := range g.members {
		g.deadlines.Renew(id, env.Now+env.SessionTimeout)
		g.deadlines.AwaitRevocation(id, env.Now+m.RebalanceTimeout)
	}
}

// Deadline returns a time before which no member expires, and false if none will.
func (g *Group) Deadline() (types.Millis, bool) { return g.deadlines.Next() }

// Renewals returns when each member has last renewed its session.
func (g *Group) Renewals(sessionTimeout types.Millis) (times []types.Millis) {
	for _, ends := range g.deadlines.Sessions() {
		times = append(times, ends-sessionTimeout)
	}
	return times
}

// Drop undoes the changes after a failed write.
func (g *Group) Drop() {
	g.Journal.Drop()
	g.endpointsChanged()
}

// Postpone moves the deadlines that have passed to a later time, after a failed write.
func (g *Group) Postpone(now, until types.Millis) {
	g.deadlines.Postpone(maps.Keys(g.members), now, until)
}

// Expire removes and returns the members that have missed a deadline.
func (g *Group) Expire(env Env) (removed []membership.Expired) {
	for _, e := range g.deadlines.Expire(env.Now) {
		delete(g.sessions, e.MemberID)
		if g.members[e.MemberID] != nil {
			g.remove(env, e.MemberID)
			removed = append(removed, e)
		}
	}
	return removed
}

// RemoveAll takes every member out.
func (g *Group) RemoveAll(env Env) {
	for _, id := range slices.Sorted(maps.Keys(g.members)) {
		g.remove(env, id)
	}
}

func (g *Group) remove(env Env, member string) {
	g.erase(member)
	g.raise(env, *g.epoch())
	if g.Size() == 0 {
		g.Write(record(KindTargetEpoch, "", g.Epoch()))
	}
}

func (g *Group) erase(member string) {
	if g.members[member].Endpoint != (Endpoint{}) {
		g.endpointsChanged()
	}
	for _, kind := range []int8{KindPosition, KindTarget, KindProfile} {
		g.Write(record(kind, member, nil))
	}
	g.deadlines.Forget(member)
	delete(g.sessions, member)
}

func (g *Group) raise(env Env, next Epoch) {
	next.Epoch++
	next.Time = env.Wall
	g.Write(record(KindEpoch, "", &next))
}

// CheckCommit decides whether a member may commit offsets. An earlier epoch is enough for the partitions of the active
// tasks that the member has had since then.
func (g *Group) CheckCommit(member string, epoch int32, partitions []types.TopicPartition) errcode.Code {
	code := g.CheckFetch(member, epoch)
	p := g.position(member)
	if code != errcode.StaleMemberEpoch || epoch > p.Epoch {
		return code
	}
	for _, tp := range partitions {
		subtopology, isInput := g.readers[tp.Topic]
		task := Task{subtopology, tp.Partition}
		if !isInput || !p.runs(task) || epoch < p.Since[task] {
			return errcode.StaleMemberEpoch
		}
	}
	return errcode.None
}

// CheckFetch decides whether a member may read committed offsets.
func (g *Group) CheckFetch(member string, epoch int32) errcode.Code {
	switch {
	case g.members[member] == nil:
		return errcode.UnknownMemberID
	case epoch != g.position(member).Epoch:
		return errcode.StaleMemberEpoch
	}
	return errcode.None
}
