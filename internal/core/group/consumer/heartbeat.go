package consumer

import (
	"cmp"
	"slices"
	"strings"

	"tidemark/internal/core/errcode"
	"tidemark/internal/core/group/membership"
	"tidemark/internal/core/types"
)

// Env is what a step of a group goes by. Now is steady, Wall the wall clock's time.
type Env struct {
	Now, Wall types.Millis
	Topics    Topics
}

// Heartbeat is a ConsumerGroupHeartbeat request. What the request leaves out is nil, or
// below 0, and stays as it is.
type Heartbeat struct {
	MemberID string
	// FreshMemberID is the id to give to a member that brings none (v0).
	FreshMemberID        string
	Epoch                int32
	InstanceID, RackID   *string
	ClientID, ClientHost string
	RebalanceTimeout     types.Millis
	Topics               []string
	HasTopics            bool
	Regex                *string
	Assignor             *string
	// Owned are the partitions that the member has and hasn't let go of.
	Owned    []Partition
	HasOwned bool
	// OwnMemberID: the member must bring its own id (v1+).
	OwnMemberID bool
	// Sees says which topics the sender may know of (DESCRIBE): its expressions stand for
	// those alone; nil: for all.
	Sees func(topic string) bool
	// Classic is set if the heartbeat stands for a JoinGroup request.
	Classic *Classic
}

// Answer tells a member its epoch and, when that is news, what it may read.
type Answer struct {
	MemberID          string
	Epoch             int32
	HeartbeatInterval types.Millis
	HasAssignment     bool
	Assignment        []Partition
}

// Validate refuses a heartbeat that makes no sense by itself.
func (h *Heartbeat) Validate(cfg *Config, groupID string) *Refusal {
	bad := func(message string) *Refusal { return refuse(errcode.InvalidRequest, "%s", message) }
	if strings.TrimSpace(h.MemberID) == "" && (h.OwnMemberID || h.Epoch != JoinEpoch) {
		return bad("MemberId can't be empty.")
	}
	if refused := membership.CheckFields(groupID, h.InstanceID, h.RackID, h.Epoch); refused != nil {
		return refused
	}
	switch {
	case h.Epoch != JoinEpoch:
	case h.RebalanceTimeout < 0:
		return bad("RebalanceTimeoutMs must be provided in first request.")
	case !h.HasOwned || len(h.Owned) > 0:
		return bad("TopicPartitions must be empty when (re-)joining.")
	case !h.HasTopics && h.Regex == nil:
		return bad("Either SubscribedTopicNames or SubscribedTopicRegex must be non-null when (re-)joining.")
	}
	if h.Assignor != nil && !slices.Contains(cfg.Assignors, *h.Assignor) {
		return refuse(errcode.UnsupportedAssignor, "ServerAssignor %s is not supported. Supported assignors: %s.", *h.Assignor, strings.Join(cfg.Assignors, ", "))
	}
	return nil
}

// Filed is a heartbeat that has been taken and waits for its answer.
type Filed struct {
	h      Heartbeat
	was    Position // the member's, before
	leaves bool     // it is answered with answer
	answer Answer
}

// File takes a valid heartbeat: who the member is and what it wants. Several may be filed
// before they are answered: they share one computation of the target.
func (g *Group) File(env Env, h Heartbeat) (Filed, *Refusal) {
	if h.Epoch == LeaveEpoch || h.Epoch == StaticLeaveEpoch {
		answer, refused := g.leave(env, h)
		return Filed{h: h, leaves: true, answer: answer}, refused
	}
	h.MemberID = cmp.Or(h.MemberID, h.FreshMemberID)
	if refused := g.admit(h); refused != nil {
		return Filed{}, refused
	}
	before := g.members[h.MemberID]
	if h.InstanceID != nil {
		before = g.takeOver(env, h, before)
	}
	f := Filed{h: h}
	if before != nil {
		f.was = before.Position
	}
	g.subscribe(env, h, before)
	if h.Classic != nil {
		g.rebalances[h.MemberID] = env.Now + h.RebalanceTimeout
	}
	g.keepAlive(h.MemberID, env.Now)
	return f, nil
}

// Answer takes the member of a filed heartbeat as far as it can go, and tells it where it
// is. The answer may be given once the changes are kept.
func (g *Group) Answer(env Env, f Filed) (Answer, *Refusal) {
	if f.leaves {
		return f.answer, nil
	}
	m := g.members[f.h.MemberID]
	if m == nil { // what was filed behind it has taken it out, or taken its place
		return Answer{}, refuse(errcode.UnknownMemberID, "Member %s is not a member of group %s any more.", f.h.MemberID, g.id)
	}
	if g.epoch > g.targetEpoch {
		g.retarget(env.Topics)
	}
	m = g.reconcile(env, m, f.h)
	if g.HasChanged() {
		g.Check()
	}
	a := Answer{MemberID: m.ID, Epoch: m.Epoch}
	_, a.HeartbeatInterval = g.times()
	if g.awaitsAck(f, m) || f.h.isFull() || f.h.Epoch != f.was.Epoch || !samePartitions(f.was.Assigned, m.Assigned) {
		a.HasAssignment, a.Assignment = true, m.Assigned.Sorted()
	}
	return a, nil
}

// awaitsAck reports whether a member's assignment must be repeated. A member that gains
// partitions without a new epoch cannot notice that it missed the response, for example one
// to a delayed heartbeat on a closed connection, and nobody would consume those partitions.
func (g *Group) awaitsAck(f Filed, m *Member) bool {
	switch {
	case m.Epoch != f.was.Epoch:
		if g.unacked[m.ID] {
			delete(g.unacked, m.ID) // missing this response leaves the member in a stale epoch
			return true
		}
	case len(m.Assigned) > len(f.was.Assigned):
		g.unacked[m.ID] = true
	case f.h.HasOwned && len(f.h.Owned) >= len(m.Assigned):
		delete(g.unacked, m.ID)
	}
	return g.unacked[m.ID]
}

// isFull reports whether the member tells all of itself, and so wants to be told all.
func (h *Heartbeat) isFull() bool {
	return h.Epoch == JoinEpoch || h.RebalanceTimeout >= 0 && (h.HasTopics || h.Regex != nil) && h.HasOwned
}

// admit decides whether the sender is, or may become, the member that it says it is.
func (g *Group) admit(h Heartbeat) *Refusal {
	m := g.members[h.MemberID]
	if refused := g.admitRegex(h); refused != nil {
		return refused
	}
	if refused := g.admitSize(h, m); refused != nil {
		return refused
	}
	if h.InstanceID != nil {
		return g.admitStatic(h)
	}
	switch {
	case m == nil && h.Epoch != JoinEpoch:
		return g.noMember(h.MemberID)
	case m == nil:
		return nil
	}
	return h.checkEpoch(m)
}

// admitRegex refuses an expression that is none. One that is in use was looked at before.
func (g *Group) admitRegex(h Heartbeat) *Refusal {
	if h.Regex == nil || *h.Regex == "" || g.patterns[*h.Regex] != nil {
		return nil
	}
	_, refused := compile(*h.Regex)
	return refused
}

func (g *Group) admitSize(h Heartbeat, m *Member) *Refusal {
	if m != nil || len(g.members) < g.cfg.MaxSize {
		return nil
	}
	if h.InstanceID != nil && g.static[*h.InstanceID] != "" {
		return nil
	}
	return refuse(errcode.GroupMaxSizeReached, "The consumer group has reached its maximum capacity of %d members.", g.cfg.MaxSize)
}

// admitStatic is admit for a member that names an instance (KIP-345, KIP-848).
func (g *Group) admitStatic(h Heartbeat) *Refusal {
	holder := g.members[g.static[*h.InstanceID]]
	switch {
	case h.Epoch == JoinEpoch && (holder == nil || holder.Classic != nil || h.Classic != nil): // classic members do not leave first
		return nil
	case h.Epoch == JoinEpoch:
		return g.static.CheckTakeOver(*h.InstanceID, h.MemberID, holder.Epoch)
	}
	if refused := g.static.CheckHolder(*h.InstanceID, h.MemberID); refused != nil {
		return refused
	}
	return h.checkEpoch(holder)
}

func (h *Heartbeat) checkEpoch(m *Member) *Refusal {
	return membership.CheckEpoch(h.Epoch, m.Epoch, m.Previous, func() bool {
		return h.HasOwned && !slices.ContainsFunc(h.Owned, func(p Partition) bool { _, ok := m.Assigned[p]; return !ok })
	})
}

// takeOver gives a static member's place to the member that comes in its stead, and gives
// that one; before if nobody had the place. What it was to have stays as it is, so that nothing moves.
func (g *Group) takeOver(env Env, h Heartbeat, before *Member) *Member {
	old := g.members[g.static[*h.InstanceID]]
	switch {
	case old == nil || old == before:
		return before
	case before != nil: // it has a place of its own already
		g.remove(old, env)
		return before
	}
	target := g.targets[old.ID]
	id := h.MemberID
	g.write(PositionRecord{Member: old.ID})
	g.write(TargetRecord{Member: old.ID, Gone: true})
	g.write(ProfileRecord{Member: old.ID})
	g.deadlines.Forget(old.ID)
	delete(g.unacked, old.ID)
	delete(g.rebalances, old.ID)
	profile, position := old.Profile, old.Position
	position.Epoch, position.Previous = 0, 0
	g.write(ProfileRecord{Member: id, Value: &profile})
	g.write(TargetRecord{Member: id, Partitions: target})
	g.write(PositionRecord{Member: id, Value: &position})
	return g.members[id]
}

// profile is what a member says of itself now; before may be nil. It points into nothing of the request.
func (h *Heartbeat) profile(before *Member) Profile {
	p := Profile{}
	if before != nil {
		p = before.Profile
	}
	set := func(to *string, said *string) {
		if said != nil && *to != *said {
			*to = *said
		}
	}
	p.Classic = h.Classic
	set(&p.InstanceID, h.InstanceID)
	set(&p.RackID, h.RackID)
	set(&p.Regex, h.Regex)
	set(&p.Assignor, h.Assignor)
	set(&p.ClientID, &h.ClientID)
	set(&p.ClientHost, &h.ClientHost)
	if h.RebalanceTimeout >= 0 {
		p.RebalanceTimeout = h.RebalanceTimeout
	}
	if h.HasTopics {
		topics := slices.Clone(h.Topics)
		slices.Sort(topics)
		if topics = slices.Compact(topics); !slices.Equal(topics, p.Topics) {
			p.Topics = topics
		}
	}
	return p
}

// subscribe files the member with its profile and raises the group's epoch if anybody
// may have to be given other partitions.
func (g *Group) subscribe(env Env, h Heartbeat, before *Member) {
	profile := h.profile(before)
	isNew := before == nil
	isSame := !isNew && before.Profile.equal(&profile)
	isFresh := g.seen == env.Topics.Version() && !g.resolvesAgain(env, profile.Regex)
	if isSame && isFresh {
		return // as nearly all heartbeats are
	}
	preferred := g.assignor()
	moved := isNew || !slices.Equal(before.Topics, profile.Topics) || before.Regex != profile.Regex
	if !isSame {
		g.write(ProfileRecord{Member: h.MemberID, Value: &profile})
	}
	if moved || !isFresh {
		if h.Classic == nil { // a classic request does not say which topics its sender may describe
			g.resolve(env, h.Sees)
		}
		g.dropRegexes()
		moved = moved || HashOf(g.subscribed(env.Topics)) != g.hash
		if h.Classic == nil || len(g.regexes) == 0 {
			g.seen = env.Topics.Version()
		}
	}
	if moved || g.assignor() != preferred {
		g.raise(env)
	}
}

// leave takes a member out, or notes that a static one is away for a while.
func (g *Group) leave(env Env, h Heartbeat) (Answer, *Refusal) {
	m := g.members[h.MemberID]
	if h.InstanceID != nil {
		if refused := g.static.CheckHolder(*h.InstanceID, h.MemberID); refused != nil {
			return Answer{}, refused
		}
	}
	if m == nil {
		return Answer{}, g.noMember(h.MemberID)
	}
	if h.Epoch == LeaveEpoch || h.InstanceID == nil {
		g.remove(m, env)
		return Answer{MemberID: m.ID, Epoch: h.Epoch}, nil
	}
	// Its place and its partitions are kept for whoever comes in its stead.
	away := m.Position
	away.Epoch, away.Revoking, away.Assigned = StaticLeaveEpoch, Partitions{}, make(Partitions, len(m.Assigned))
	for p := range m.Assigned {
		away.Assigned[p] = 0
	}
	if !m.Position.equal(&away) {
		g.write(PositionRecord{Member: m.ID, Value: &away})
	}
	return Answer{MemberID: m.ID, Epoch: StaticLeaveEpoch}, nil
}
