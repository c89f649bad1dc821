package group

import (
	"maps"
	"slices"
	"strings"

	"tidemark/internal/core/group/streams"
	"tidemark/internal/core/types"
)

// The types of groups that ListGroups names.
const (
	TypeClassic  = "classic"
	TypeConsumer = "consumer"
	TypeShare    = "share"
	TypeStreams  = "streams"
)

// Listing is one group of ListGroups.
type Listing struct {
	Group, ProtocolType, Type string
	State                     State
	// HeardAt is the wall clock time since which every member has renewed its session, or 0 if no session is running.
	HeardAt types.Millis
	// Topology is set for a streams group.
	Topology *streams.Topology `json:"-"`
	// Members counts them. Those of a classic group choose their session timeouts.
	Members                         int
	ShortestSession, LongestSession types.Millis
}

// List gives the groups in the states and of the types that are asked for
// (letter case apart; none asked for means all), ordered by id.
func (t *Table) List(states, groupTypes []string) []Listing {
	var all []Listing
	for _, id := range slices.Sorted(maps.Keys(t.groups)) {
		g := t.groups[id]
		l := Listing{Group: id, ProtocolType: g.protocolType, Type: TypeClassic, State: g.stateNow()}
		if g.consumer != nil {
			l.ProtocolType, l.Type = consumerProtocolType, TypeConsumer
		}
		if g.share != nil {
			l.ProtocolType, l.Type = TypeShare, TypeShare
		}
		heard := g.renewals()
		if g.streams != nil {
			l.ProtocolType, l.Type = TypeStreams, TypeStreams
			l.Topology = g.streams.Topology()
			heard = g.streams.Renewals(t.cfg.Streams(id).SessionTimeout)
		}
		g.measure(&l)
		if len(heard) > 0 {
			l.HeardAt = t.wall(slices.Min(heard))
		}
		if matches(states, l.State.String()) && matches(groupTypes, l.Type) {
			all = append(all, l)
		}
	}
	return all
}

// measure fills in what a listing says about the members.
func (g *group) measure(l *Listing) {
	switch {
	case g.consumer != nil:
		l.Members = g.consumer.Size()
	case g.share != nil:
		l.Members = g.share.Size()
	case g.streams != nil:
		l.Members = g.streams.Size()
	default:
		l.Members = len(g.members)
	}
	for _, m := range g.members {
		if l.ShortestSession == 0 || m.session < l.ShortestSession {
			l.ShortestSession = m.session
		}
		l.LongestSession = max(l.LongestSession, m.session)
	}
}

// renewals returns when each member has last renewed its session. One whose request is parked has none running.
func (g *group) renewals() (times []types.Millis) {
	for _, m := range g.members {
		if m.deadline != 0 && m.joining == NoRequest && m.syncing == NoRequest {
			times = append(times, m.deadline-m.session)
		}
	}
	if g.consumer != nil {
		times = append(times, g.consumer.Renewals()...)
	}
	if g.share != nil {
		times = append(times, g.share.Renewals()...)
	}
	return times
}

// Kind is a type of groups and a state that they may be in.
type Kind struct {
	Type  string
	State State
}

// Kinds lists all that there can be of groups that exist.
func Kinds() []Kind {
	return []Kind{
		{TypeClassic, Empty}, {TypeClassic, PreparingRebalance}, {TypeClassic, CompletingRebalance}, {TypeClassic, Stable}, {TypeClassic, Dead},
		{TypeConsumer, Empty}, {TypeConsumer, Assigning}, {TypeConsumer, Reconciling}, {TypeConsumer, Stable}, {TypeConsumer, Dead},
		{TypeShare, Empty}, {TypeShare, Stable}, {TypeShare, Dead},
		{TypeStreams, Empty}, {TypeStreams, NotReady}, {TypeStreams, Assigning}, {TypeStreams, Reconciling},
		{TypeStreams, Stable}, {TypeStreams, Dead},
	}
}

// Count says how many groups there are of each kind.
func (t *Table) Count() map[Kind]int {
	n := make(map[Kind]int)
	for _, g := range t.groups {
		k := Kind{TypeClassic, g.stateNow()}
		if g.consumer != nil {
			k.Type = TypeConsumer
		}
		if g.share != nil {
			k.Type = TypeShare
		}
		if g.streams != nil {
			k.Type = TypeStreams
		}
		n[k]++
	}
	return n
}

func matches(wanted []string, have string) bool {
	return len(wanted) == 0 || slices.ContainsFunc(wanted, func(w string) bool { return strings.EqualFold(w, have) })
}

func (g *group) stateNow() State {
	if g.deleting {
		return Dead
	}
	if g.consumer != nil {
		return g.consumer.stateNow()
	}
	if g.streams != nil {
		var state State
		g.streams.AsKept(func() { state = stateOf(g.streams.State()) })
		return state
	}
	if g.share != nil && !g.isEmpty() {
		return Stable
	}
	return g.state
}

// Description is one group of DescribeGroups.
type Description struct {
	State State
	// OtherType: the group exists, but isn't a classic one. It is Dead then.
	OtherType              bool
	ProtocolType, Protocol string
	Members                []MemberDescription
}

// MemberDescription is one member of a Description. Metadata and Assignment
// are only there when the group is Stable.
type MemberDescription struct {
	MemberID, InstanceID, ClientID, ClientHost string
	Metadata, Assignment                       []byte
}

// Describe gives a group; a group that doesn't exist is Dead.
func (t *Table) Describe(id string) Description {
	g := t.group(id)
	if g == nil || g.deleting {
		return Description{State: Dead}
	}
	if g.consumer != nil || g.share != nil || g.streams != nil {
		return Description{State: Dead, OtherType: true}
	}
	d := Description{State: g.state, ProtocolType: g.protocolType}
	if g.state == Stable {
		d.Protocol = g.protocol
	}
	for _, m := range g.inOrder() {
		md := MemberDescription{MemberID: m.id, InstanceID: m.instance, ClientID: m.clientID, ClientHost: m.clientHost}
		if g.state == Stable {
			md.Metadata, _ = m.metadata(g.protocol)
			md.Assignment = m.assignment
		}
		d.Members = append(d.Members, md)
	}
	return d
}
