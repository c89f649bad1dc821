package consumer

import (
	"bytes"
	"slices"

	"tidemark/internal/core/errcode"
	"tidemark/internal/core/types"
)

// Protocol is a client-side assignor of a classic member, with its subscription.
type Protocol struct {
	Name     string
	Metadata []byte
}

// Classic describes a member that uses the classic protocol while its group migrates.
type Classic struct {
	SessionTimeout types.Millis
	Protocols      []Protocol // at least one
}

func (c *Classic) equal(d *Classic) bool {
	if c == nil || d == nil {
		return c == d
	}
	return c.SessionTimeout == d.SessionTimeout &&
		slices.EqualFunc(c.Protocols, d.Protocols, func(a, b Protocol) bool { return a.Name == b.Name && bytes.Equal(a.Metadata, b.Metadata) })
}

// Adopt fills a new group with the members of a classic one, whose generation becomes
// the epoch. This only changes how the same state is stored, so a failed write does not undo it.
func (g *Group) Adopt(env Env, generation int32, members []Member) {
	g.Replay(EpochRecord{Epoch: generation, Time: env.Wall})
	g.Replay(TargetEpochRecord{Epoch: generation})
	for _, m := range members {
		g.Replay(ProfileRecord{Member: m.ID, Value: &m.Profile})
		g.Replay(TargetRecord{Member: m.ID, Partitions: m.Assigned.Sorted()})
		g.Replay(PositionRecord{Member: m.ID, Value: &m.Position})
	}
	g.Rewrite()
	g.Loaded(env.Now)
}

// Rewrite has the whole group written with its next changes.
func (g *Group) Rewrite() { g.Doubt(g.Tombstones()) }

// ClassicMember finds the classic member that a request comes from.
func (g *Group) ClassicMember(id, instance string) (*Member, errcode.Code) {
	owner, m := g.static[instance], g.members[id]
	switch {
	case owner != "" && owner != id:
		return nil, errcode.FencedInstanceID
	case m == nil || m.Classic == nil || instance != "" && owner == "":
		return nil, errcode.UnknownMemberID
	}
	return m, errcode.None
}

// StaticMember returns the id of the member that holds an instance id.
func (g *Group) StaticMember(instance string) string { return g.static[instance] }

// SharesProtocol reports whether one of the protocols is known to every classic member.
func (g *Group) SharesProtocol(protocols []Protocol) bool {
	return slices.ContainsFunc(protocols, func(p Protocol) bool {
		for _, m := range g.members {
			if m.Classic != nil && !slices.ContainsFunc(m.Classic.Protocols, func(q Protocol) bool { return q.Name == p.Name }) {
				return false
			}
		}
		return true
	})
}

// ClassicHeartbeat extends a classic member's session and reports whether it must rejoin.
func (g *Group) ClassicHeartbeat(env Env, m *Member) bool {
	g.subscribe(env, Heartbeat{MemberID: m.ID, ClientID: m.ClientID, ClientHost: m.ClientHost, RebalanceTimeout: -1, Classic: m.Classic}, m)
	rejoin := m.Epoch < g.epoch || m.State == UnrevokedPartitions ||
		m.State == UnreleasedPartitions && slices.ContainsFunc(g.targets[m.ID], func(p Partition) bool { return g.owners[p] == "" })
	if _, running := g.rebalances[m.ID]; rejoin && !running {
		g.rebalances[m.ID] = env.Now + m.RebalanceTimeout
	}
	g.keepAlive(m.ID, env.Now)
	return rejoin
}

// Synced ends a classic member's rebalance.
func (g *Group) Synced(id string, now types.Millis) {
	delete(g.rebalances, id)
	g.keepAlive(id, now)
}

// OnlyClassic returns the members of a stable group in which all use the classic protocol; otherwise nil.
func (g *Group) OnlyClassic() []*Member {
	for _, m := range g.members {
		if m.Classic == nil {
			return nil
		}
	}
	if g.State() != GroupStable {
		return nil
	}
	return g.inOrder()
}
