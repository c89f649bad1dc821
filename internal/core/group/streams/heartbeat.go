package streams

import (
	"strings"

	"tidemark/internal/core/errcode"
	"tidemark/internal/core/group/membership"
	"tidemark/internal/core/types"
)

// formerTasksLast is Kafka Streams' default state.cleanup.delay.ms, after which an instance deletes unused state.
const formerTasksLast types.Millis = 600_000

// Heartbeat is a StreamsGroupHeartbeat request. A field that is nil, or a negative timeout, is unchanged.
type Heartbeat struct {
	MemberID                      string
	Epoch, EndpointEpoch          int32
	InstanceID, RackID, ProcessID *string
	ClientID, ClientHost          string
	RebalanceTimeout              types.Millis
	Topology                      *Topology
	Endpoint                      *Endpoint
	Tags                          []Pair
	Owned                         Tasks
	Offsets, EndOffsets           Offsets
	Shutdown                      bool
	// Former are the tasks that a joining member had at another cluster, if those are known.
	Former Tasks
}

func (h *Heartbeat) joins() bool { return h.Epoch == membership.JoinEpoch }

func invalidRequest(format string, args ...any) *Refusal {
	return membership.Refuse(errcode.InvalidRequest, format, args...)
}

// Validate rejects a heartbeat that no group could accept.
func (h *Heartbeat) Validate(group string) *Refusal {
	if refused := membership.CheckFields(group, h.InstanceID, h.RackID, h.Epoch); refused != nil {
		return refused
	}
	switch {
	case strings.TrimSpace(h.MemberID) == "":
		return invalidRequest("MemberId can't be empty.")
	case max(len(h.Owned), len(h.Offsets), len(h.EndOffsets)) > MaxTasks:
		return invalidRequest("A member may report at most %d tasks.", MaxTasks)
	case repeatsKey(h.Tags):
		return invalidRequest("A client tag occurs twice.")
	case h.joins() != (h.Topology != nil):
		return invalidRequest("A heartbeat must have a topology if it joins, and only then.")
	case !h.joins():
		return nil
	case h.RebalanceTimeout < 0:
		return invalidRequest("A join needs a rebalance timeout.")
	case h.Owned == nil || len(h.Owned) > 0:
		return invalidRequest("A join needs empty task lists.")
	}
	return h.Topology.Validate()
}

// Heartbeat applies a valid heartbeat. The answer may be sent once the group's changes are durable.
// A rejected heartbeat changes nothing.
func (g *Group) Heartbeat(env Env, h Heartbeat) (Answer, *Refusal) {
	if refused := g.admit(env, &h); refused != nil {
		return Answer{}, refused
	}
	if h.Epoch < membership.JoinEpoch {
		g.noteShutdown(&h)
		g.leave(env, &h)
		return Answer{Epoch: h.Epoch}, nil
	}
	if refused := g.applyTopology(env, &h); refused != nil {
		return Answer{}, refused
	}
	if g.Size() == 0 {
		g.assignAfter = env.Now + env.InitialDelay
		g.shutdownBy = ""
	}
	g.noteShutdown(&h)
	g.takeOver(env, &h)
	hasChanged := g.updateProfile(&h)
	g.updateSession(env, &h)
	g.updateEpoch(env, hasChanged)
	if g.Epoch() > g.targetEpoch() && env.Now >= g.assignAfter {
		g.retarget(env)
	}
	before := g.position(h.MemberID)
	g.reconcile(env, &h)
	return g.answer(env, &h, before), nil
}

func (g *Group) noteShutdown(h *Heartbeat) {
	if h.Shutdown && g.shutdownBy == "" {
		g.shutdownBy = h.MemberID
	}
}

func (g *Group) admit(env Env, h *Heartbeat) *Refusal {
	if h.joins() {
		return g.admitJoin(env, h)
	}
	if h.InstanceID != nil {
		if refused := g.static.CheckHolder(*h.InstanceID, h.MemberID); refused != nil {
			return refused
		}
	}
	if g.members[h.MemberID] == nil {
		return membership.UnknownMember(g.id, h.MemberID)
	}
	if h.Epoch < membership.JoinEpoch {
		return nil
	}
	p := g.position(h.MemberID)
	return membership.CheckEpoch(h.Epoch, p.Epoch, p.Previous, func() bool {
		return h.Owned != nil && h.Owned.shared(p.Assigned) == len(h.Owned)
	})
}

func (g *Group) admitJoin(env Env, h *Heartbeat) *Refusal {
	if holder := g.holderOf(h); holder != "" {
		return g.static.CheckTakeOver(*h.InstanceID, h.MemberID, g.position(holder).Epoch)
	}
	if g.members[h.MemberID] == nil && g.Size() >= int(env.MaxSize) {
		return membership.Refuse(errcode.GroupMaxSizeReached, "The streams group has its maximum of %d members.", env.MaxSize)
	}
	return nil
}

// holderOf returns the member that has the sender's instance id, or "".
func (g *Group) holderOf(h *Heartbeat) string {
	if h.InstanceID == nil {
		return ""
	}
	return g.static[*h.InstanceID]
}

// applyTopology stores the first member's topology, and checks a heartbeat against it and the present topics.
func (g *Group) applyTopology(env Env, h *Heartbeat) *Refusal {
	if g.topology == nil {
		if l := layOut(h.Topology, env.Topics, nil); l.isUnderivable {
			return invalidTopology("%s", l.problem.Detail)
		}
		g.Write(record(KindTopology, "", h.Topology))
		g.Write(record(KindTargetEpoch, "", g.targetEpoch())) // an earlier group's tombstones may have been lost
	}
	if h.joins() && h.Topology.Epoch >= g.topology.Epoch && !h.Topology.equal(g.topology) {
		return invalidRequest("Topology updates are not supported. Delete the group, or use another application.id.")
	}
	if g.layout == nil || g.topicsVersion != env.Topics.Version() {
		last := g.layout
		g.layout = layOut(g.topology, env.Topics, last)
		g.topicsVersion = env.Topics.Version()
		if g.layout != last && len(g.endpoints) > 0 {
			g.endpointsChanged()
		}
	}
	for task := range h.Owned {
		if g.layout.problem == nil && !g.layout.has(task) {
			return invalidRequest("Task %d of subtopology %.100q is not in the topology.", task.Partition, task.Subtopology)
		}
	}
	return nil
}

// takeOver gives a joining static member the assignment of its predecessor, so that no task moves.
func (g *Group) takeOver(env Env, h *Heartbeat) {
	holder := g.holderOf(h)
	if holder == "" || holder == h.MemberID {
		return
	}
	profile, target, position := g.members[holder], g.target(holder), *g.position(holder)
	if g.members[h.MemberID] != nil {
		g.remove(env, holder)
		return
	}
	g.erase(holder)
	position.Epoch, position.Previous = 0, 0
	g.Write(record(KindProfile, h.MemberID, profile))
	g.Write(record(KindTarget, h.MemberID, target))
	g.Write(record(KindPosition, h.MemberID, &position))
}

// updateProfile reports whether the group needs a new assignment.
func (g *Group) updateProfile(h *Heartbeat) bool {
	old, isKnown := g.members[h.MemberID]
	if !isKnown {
		old = &Profile{}
	}
	p := *old
	p.ClientID, p.ClientHost = h.ClientID, h.ClientHost
	if h.joins() {
		p.TopologyEpoch = h.Topology.Epoch
		p.Endpoint = Endpoint{}
	}
	update(&p.InstanceID, h.InstanceID)
	update(&p.RackID, h.RackID)
	update(&p.ProcessID, h.ProcessID)
	update(&p.Endpoint, h.Endpoint)
	if h.RebalanceTimeout >= 0 {
		p.RebalanceTimeout = h.RebalanceTimeout
	}
	if h.Tags != nil {
		p.Tags = h.Tags
	}
	if isKnown && p.equal(old) {
		return false
	}
	g.Write(record(KindProfile, h.MemberID, &p))
	if p.Endpoint != old.Endpoint {
		g.endpointsChanged()
	}
	return !isKnown || p.InstanceID == "" || !p.assignsAlike(old)
}

func update[T any](field, sent *T) {
	if sent != nil {
		*field = *sent
	}
}

func (g *Group) updateSession(env Env, h *Heartbeat) {
	g.deadlines.Renew(h.MemberID, env.Now+env.SessionTimeout)
	s := g.session(h.MemberID)
	if h.Offsets != nil {
		s.offsets = h.Offsets
	}
	if h.EndOffsets != nil {
		s.endOffsets = h.EndOffsets
	}
	if h.Former != nil {
		s.former = h.Former
		s.formerUntil = env.Now + formerTasksLast
	}
}

func (g *Group) updateEpoch(env Env, hasMemberChanged bool) {
	next := *g.epoch()
	next.TopicHash = g.layout.hash
	next.Standbys = env.Standbys
	next.Validated = -1
	if g.layout.problem == nil {
		next.Validated = g.topology.Epoch
	}
	if hasMemberChanged || next != *g.epoch() {
		g.raise(env, next)
	}
}

func (g *Group) leave(env Env, h *Heartbeat) {
	if h.Epoch == membership.LeaveEpoch {
		g.remove(env, h.MemberID)
		return
	}
	away := *g.position(h.MemberID)
	away.Epoch = membership.StaticLeaveEpoch
	away.Revoking = nil
	away.Since = nil
	g.Write(record(KindPosition, h.MemberID, &away))
}
