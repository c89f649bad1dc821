package streams

import "tidemark/internal/core/group/consumer"

// Description is a group in a StreamsGroupDescribe response.
type Description struct {
	State              consumer.GroupState
	Epoch, TargetEpoch int32
	// Topology has the partition counts of the internal topics once the group is ready.
	Topology Topology
	Members  []MemberDescription
}

// MemberDescription is one member of a Description.
type MemberDescription struct {
	ID string
	Profile
	Epoch               int32
	Assigned, Target    Tasks
	Offsets, EndOffsets Offsets
}

// Describe returns the group, or nil before its first join.
func (g *Group) Describe(topics consumer.Topics) *Description {
	if g.topology == nil {
		return nil
	}
	d := &Description{State: g.State(), Epoch: g.Epoch(), TargetEpoch: g.targetEpoch()}
	d.Topology = Topology{g.topology.Epoch, g.topology.sortedByID()}
	if l := layOut(g.topology, topics, g.layout); l.problem == nil {
		for i := range d.Topology.Subtopologies {
			s := &d.Topology.Subtopologies[i]
			s.Changelogs = l.withCounts(s.Changelogs)
			s.RepartitionSources = l.withCounts(s.RepartitionSources)
		}
	}
	for _, id := range g.memberIDs() {
		p := g.position(id)
		m := MemberDescription{ID: id, Profile: *g.members[id], Epoch: p.Epoch, Assigned: p.Assigned, Target: g.target(id)}
		if s := g.sessions[id]; s != nil {
			m.Offsets, m.EndOffsets = s.offsets, s.endOffsets
		}
		d.Members = append(d.Members, m)
	}
	return d
}
