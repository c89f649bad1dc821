package consumer

import (
	"cmp"
	"maps"
	"slices"

	"tidemark/internal/base/assert"
	"tidemark/internal/core/group/membership"
	"tidemark/internal/core/mutation"
	"tidemark/internal/core/types"
)

// Config is what groups need of the broker's configuration. Times are in milliseconds;
// the names are Kafka's keys.
type Config struct {
	SessionTimeout    types.Millis // group.consumer.session.timeout.ms
	HeartbeatInterval types.Millis // group.consumer.heartbeat.interval.ms
	MaxSize           int          // group.consumer.max.size, in members
	Assignors         []string     // group.consumer.assignors; the first is the default
	// Overrides, if set, returns a group's own session timeout and heartbeat interval; 0 for the default.
	Overrides func(group string) (session, heartbeat types.Millis)
	// Rules switches rules off; only the simulator sets it.
	Rules Rules
}

// Rules are the rules that the simulator and tests can disable.
type Rules = mutation.ConsumerGroup

// Group is one consumer group. It has one owner; nothing in it is safe for concurrent use.
type Group struct {
	id  string
	cfg *Config

	// What the log holds.
	exists      bool // it has an epoch
	epoch       int32
	hash        int64
	since       types.Millis // when epoch was written
	targetEpoch int32
	targets     map[string][]Partition
	regexes     map[string]*Resolved
	members     map[string]*Member
	static      membership.Instances
	owners      map[Partition]string

	membership.Journal[Record]

	// What nobody but this group's owner knows.
	deadlines membership.Deadlines
	seen      int64 // version of the topics that hash and expressions were last compared with
	patterns  patterns
	// rebalances are the deadlines of classic members that must rejoin or sync.
	rebalances map[string]types.Millis
	// unacked are members that gained partitions within an epoch and have not reported owning them.
	unacked map[string]bool
	// resolvedAt is when the expressions were last matched with topics.
	resolvedAt types.Millis
}

// neverSeen is no version of topics: the group looks at them with the next heartbeat.
const neverSeen int64 = -1

// NewGroup makes a group of which nothing is known yet.
func NewGroup(id string, cfg *Config) *Group {
	g := &Group{
		id: id, cfg: cfg, targets: map[string][]Partition{}, regexes: map[string]*Resolved{}, members: map[string]*Member{},
		static: map[string]string{}, owners: map[Partition]string{}, seen: neverSeen,
		unacked: map[string]bool{}, rebalances: map[string]types.Millis{},
	}
	g.Journal = membership.NewJournal(Record.key, g.now, g.Replay)
	g.deadlines = membership.NewDeadlines(g.revoking)
	return g
}

// IsEmpty reports whether the group has no members.
func (g *Group) IsEmpty() bool { return len(g.members) == 0 }

// Size is the number of members.
func (g *Group) Size() int { return len(g.members) }

// Exists reports whether the log may hold anything of the group.
func (g *Group) Exists() bool {
	return g.exists || len(g.members) > 0 || !g.IsDurable()
}

// Since is when the group's epoch was written, by the wall clock: with the last change
// of its membership. 0 if that isn't known.
func (g *Group) Since() types.Millis { return g.since }

// GroupState is the state of a group, by Kafka's names.
type GroupState string

// The states of a consumer group.
const (
	GroupEmpty       GroupState = "Empty"
	GroupAssigning   GroupState = "Assigning"   // its newest epoch has no target yet
	GroupReconciling GroupState = "Reconciling" // members are on their way to the target
	GroupStable      GroupState = "Stable"
)

// State gives the group's state.
func (g *Group) State() GroupState {
	switch {
	case len(g.members) == 0:
		return GroupEmpty
	case g.epoch > g.targetEpoch:
		return GroupAssigning
	}
	for _, m := range g.members {
		if m.State != Stable || m.Epoch != g.targetEpoch {
			return GroupReconciling
		}
	}
	return GroupStable
}

// inOrder gives the members in the order of their ids.
func (g *Group) inOrder() []*Member {
	return slices.SortedFunc(maps.Values(g.members), func(a, b *Member) int { return cmp.Compare(a.ID, b.ID) })
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

// Loaded ends the replay. Sessions begin anew, as heartbeats went to nobody meanwhile.
func (g *Group) Loaded(now types.Millis) {
	for _, m := range g.inOrder() {
		g.dropStrange(m)
	}
	maps.DeleteFunc(g.targets, func(id string, _ []Partition) bool { return g.members[id] == nil })
	for _, m := range g.members {
		if m.Epoch > g.targetEpoch { // the target's epoch is missing: it is computed anew
			g.targetEpoch, g.epoch = m.Epoch, max(g.epoch, m.Epoch+1)
		}
	}
	g.epoch = max(g.epoch, g.targetEpoch)
	if g.cfg.Rules.ForgetOwners {
		clear(g.owners)
	}
	for _, m := range g.inOrder() {
		g.keepAlive(m.ID, now)
		if m.State == UnrevokedPartitions {
			g.giveTime(m, now)
		}
	}
	g.Check()
}

// dropStrange mends what no group writes: a member that isn't known by its profile, and a
// partition that the log gives to two members, which stays the later one's.
func (g *Group) dropStrange(m *Member) {
	if !m.profiled {
		g.Replay(PositionRecord{Member: m.ID})
		return
	}
	c := *m
	c.Assigned, c.Revoking = g.ownPart(m.ID, m.Assigned), g.ownPart(m.ID, m.Revoking)
	if c.State == 0 {
		c.State = Stable // its position's record is missing
	}
	g.members[m.ID] = &c
}

func (g *Group) ownPart(id string, all Partitions) Partitions {
	kept := Partitions{}
	for p, epoch := range all {
		if g.owners[p] == id {
			kept[p] = epoch
		}
	}
	return kept
}

// Deadline gives a time at or before which nothing is due; false if nothing will be.
func (g *Group) Deadline() (types.Millis, bool) { return g.deadlines.Next() }

func (g *Group) times() (session, heartbeat types.Millis) {
	if g.cfg.Overrides != nil {
		session, heartbeat = g.cfg.Overrides(g.id)
	}
	return cmp.Or(session, g.cfg.SessionTimeout), cmp.Or(heartbeat, g.cfg.HeartbeatInterval)
}

func (g *Group) keepAlive(id string, now types.Millis) {
	session, _ := g.times()
	if m := g.members[id]; m != nil && m.Classic != nil {
		session = m.Classic.SessionTimeout
		if by, running := g.rebalances[id]; running {
			session = min(session, by-now)
		}
	}
	g.deadlines.Renew(id, now+session)
}

// Renewals returns when each member has last renewed its session, in no order.
func (g *Group) Renewals() (times []types.Millis) {
	session, _ := g.times()
	for id, ends := range g.deadlines.Sessions() {
		if m := g.members[id]; m != nil && m.Classic != nil {
			times = append(times, ends-m.Classic.SessionTimeout)
		} else {
			times = append(times, ends-session)
		}
	}
	return times
}

func (g *Group) giveTime(m *Member, now types.Millis) {
	g.deadlines.AwaitRevocation(m.ID, now+m.RebalanceTimeout)
}

func (g *Group) revoking(id string) (epoch int32, isRevoking bool) {
	m := g.members[id]
	if m == nil {
		return 0, false
	}
	return m.Epoch, m.State == UnrevokedPartitions && m.Epoch != StaticLeaveEpoch
}

// Postpone follows a failed write. It moves the deadlines that have passed to a later time, and shortens none.
func (g *Group) Postpone(now, until types.Millis) {
	g.deadlines.Postpone(maps.Keys(g.members), now, until)
}

// Expired is a member that is taken out, and why.
type Expired = membership.Expired

// Expire takes out members whose session is over, or who haven't let go of partitions
// in their rebalance timeout (KIP-848).
func (g *Group) Expire(env Env) (removed []Expired) {
	for _, e := range g.deadlines.Expire(env.Now) {
		if m := g.members[e.MemberID]; m != nil && !g.cfg.Rules.KeepsSilent {
			g.remove(m, env)
			removed = append(removed, e)
		}
	}
	return removed
}

// RemoveAll takes every member out.
func (g *Group) RemoveAll(env Env) {
	for _, id := range slices.Sorted(maps.Keys(g.members)) {
		g.remove(g.members[id], env)
	}
}

// remove takes a member out and raises the group's epoch; the others get what it had
// with the next target.
func (g *Group) remove(m *Member, env Env) {
	g.write(PositionRecord{Member: m.ID})
	g.write(TargetRecord{Member: m.ID, Gone: true})
	g.write(ProfileRecord{Member: m.ID})
	g.deadlines.Forget(m.ID)
	delete(g.unacked, m.ID)
	delete(g.rebalances, m.ID)
	g.dropRegexes()
	g.raise(env)
	if len(g.members) == 0 {
		g.write(TargetEpochRecord{Epoch: g.epoch})
	}
}

// raise begins a new epoch of the group. Kafka parity: the first one is 2.
func (g *Group) raise(env Env) {
	g.write(EpochRecord{Epoch: max(g.epoch, 1) + 1, Hash: HashOf(g.subscribed(env.Topics)), Time: env.Wall})
}

// checkFree asserts that what a member is given is nobody else's.
func (g *Group) checkFree(id string, to *Position) {
	for _, set := range []Partitions{to.Assigned, to.Revoking} {
		for p := range set {
			// Invariant I-380: a partition is one member's at a time, from when it is given to it until it has let go of it.
			owner, owned := g.owners[p]
			assert.That(!owned || owner == id, "I-380: group %q gives %v to %q while it is %q's", g.id, p, id, owner)
		}
	}
}

// Check asserts what holds between changes.
func (g *Group) Check() {
	// Invariant I-381: the target's epoch is at most the group's, and no member is ahead of it.
	assert.That(g.targetEpoch <= g.epoch, "I-381: group %q has a target of epoch %d in epoch %d", g.id, g.targetEpoch, g.epoch)
	for _, m := range g.members {
		assert.That(m.Epoch <= g.targetEpoch, "I-381: member %q of group %q is in epoch %d, the target is of %d", m.ID, g.id, m.Epoch, g.targetEpoch)
		// Invariant I-382: a static instance names one present member.
		assert.That(m.InstanceID == "" || g.static[m.InstanceID] == m.ID, "I-382: instance %q of group %q is %q's, who isn't %q", m.InstanceID, g.id, g.static[m.InstanceID], m.ID)
	}
	for instance, id := range g.static {
		assert.That(g.members[id] != nil, "I-382: instance %q of group %q names %q, who is no member", instance, g.id, id)
	}
}

// checkTargets asserts that the target divides partitions.
func (g *Group) checkTargets() {
	seen := map[Partition]string{}
	for id, target := range g.targets {
		assert.That(g.members[id] != nil, "I-383: group %q has a target for %q, who is no member", g.id, id)
		for _, p := range target {
			// Invariant I-383: a target gives no partition to two members, and nothing to those who are none.
			other, twice := seen[p]
			assert.That(!twice, "I-383: group %q would have both %q and %q read %v", g.id, other, id, p)
			seen[p] = id
		}
	}
}

// Epoch is the group's epoch.
func (g *Group) Epoch() int32 { return g.epoch }
