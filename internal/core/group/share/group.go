// Package share keeps the members of a share group (KIP-932) and assigns partitions to them.
//
// Members may share a partition, so an assignment takes effect at once and nothing is revoked.
// Assignments follow from the subscriptions and are not stored.
package share

import (
	"maps"
	"slices"
	"strings"

	"tidemark/internal/core/errcode"
	"tidemark/internal/core/group/consumer"
	"tidemark/internal/core/types"
)

// The member epochs with which a member joins and leaves.
const (
	JoinEpoch  int32 = 0
	LeaveEpoch int32 = -1
)

// emptyEpoch is the epoch of a group that no member has joined yet.
const emptyEpoch int32 = 1

// The longest ids. A group's id must fit into a record's key.
const (
	MaxGroupIDBytes  = 1<<15 - 1
	MaxMemberIDBytes = 255
)

// Settings are the group configs that affect membership.
type Settings struct {
	SessionTimeout, HeartbeatInterval types.Millis
	MaxSize                           int
}

// Profile is what is stored of a member.
type Profile struct {
	RackID, ClientID, ClientHost string
	Topics                       []string // sorted
}

func (p *Profile) equal(q *Profile) bool {
	return p.RackID == q.RackID && p.ClientID == q.ClientID && p.ClientHost == q.ClientHost && slices.Equal(p.Topics, q.Topics)
}

// Member is a member of a group. Its profile and assignment are replaced, never changed in place.
type Member struct {
	ID    string
	Epoch int32
	*Profile
	Assignment []consumer.Partition

	deadline  types.Millis
	renewedAt types.Millis
	stored    *Profile
}

// Group is one share group.
type Group struct {
	epoch, storedEpoch int32
	members            map[string]*Member
	// topics are the subscribed topics for which the assignments were computed, at topicsVersion.
	topics        []consumer.Topic
	topicsVersion int64
}

// Epoch increases with every change of the assignments.
func (g *Group) Epoch() int32 { return g.epoch }

// Size returns the number of members.
func (g *Group) Size() int { return len(g.members) }

// Members returns the members, ordered by id.
func (g *Group) Members() []Member {
	all := make([]Member, 0, len(g.members))
	for _, id := range slices.Sorted(maps.Keys(g.members)) {
		all = append(all, *g.members[id])
	}
	return all
}

// Topics returns the existing topics that members subscribe to, ordered by name.
func (g *Group) Topics() []consumer.Topic { return g.topics }

// Subscribes reports whether a member subscribes to the topic, which must exist.
func (g *Group) Subscribes(topic string) bool {
	_, found := slices.BinarySearchFunc(g.topics, topic, func(t consumer.Topic, name string) int { return strings.Compare(t.Name, name) })
	return found
}

// Heartbeat is a ShareGroupHeartbeat request. Nil fields are unchanged.
type Heartbeat struct {
	MemberID             string
	Epoch                int32
	RackID               *string
	ClientID, ClientHost string
	Topics               []string
}

// Answer is the result of a heartbeat.
type Answer struct {
	Code    errcode.Code
	Message string
	Epoch   int32
	// Assignment is valid if HasAssignment is set; otherwise the member keeps what it has.
	Assignment        []consumer.Partition
	HasAssignment     bool
	HeartbeatInterval types.Millis
}

// Problem returns why the request is invalid, or "".
func (h *Heartbeat) Problem(groupID string) string {
	switch {
	case strings.TrimSpace(groupID) == "" || len(groupID) > MaxGroupIDBytes:
		return "The group id must have 1 to 32767 bytes."
	case strings.TrimSpace(h.MemberID) == "" || len(h.MemberID) > MaxMemberIDBytes:
		return "The member id must have 1 to 255 bytes."
	case h.RackID != nil && strings.TrimSpace(*h.RackID) == "":
		return "The rack id must not be empty."
	case h.Epoch < LeaveEpoch:
		return "The member epoch must be at least -1."
	case h.Epoch == JoinEpoch && len(h.Topics) == 0:
		return "A member that joins must subscribe to a topic."
	}
	return ""
}

// Heartbeat applies a valid request. The answer may be sent once Unstored(h.MemberID) is durable.
func (g *Group) Heartbeat(now types.Millis, s Settings, topics consumer.Topics, h Heartbeat) Answer {
	m := g.members[h.MemberID]
	switch {
	case m == nil && h.Epoch != JoinEpoch:
		return Answer{Code: errcode.UnknownMemberID, Message: "The member is not in the group and must join again."}
	case m == nil && len(g.members) >= s.MaxSize:
		return Answer{Code: errcode.GroupMaxSizeReached, Message: "The share group has reached group.share.max.size."}
	case m == nil:
		m = &Member{ID: h.MemberID, Profile: &Profile{}}
		g.add(m)
	case h.Epoch == LeaveEpoch:
		delete(g.members, m.ID)
		g.assign(topics)
		return Answer{Epoch: LeaveEpoch}
	case h.Epoch > m.Epoch:
		return Answer{Code: errcode.FencedMemberEpoch, Message: "The member's epoch is newer than the coordinator's, so it must join again."}
	}
	subscribed := m.Topics
	m.update(h)
	if slices.Equal(subscribed, m.Topics) {
		g.Refresh(topics)
	} else {
		g.assign(topics)
	}
	m.Epoch, m.deadline = g.epoch, now+s.SessionTimeout
	m.renewedAt = now
	return Answer{Epoch: m.Epoch, HeartbeatInterval: s.HeartbeatInterval, Assignment: m.Assignment, HasAssignment: h.Epoch != m.Epoch || h.Topics != nil}
}

func (g *Group) add(m *Member) {
	if g.members == nil {
		g.members = map[string]*Member{}
	}
	g.members[m.ID] = m
}

func (m *Member) update(h Heartbeat) {
	p := Profile{RackID: m.RackID, ClientID: h.ClientID, ClientHost: h.ClientHost, Topics: m.Topics}
	if h.RackID != nil {
		p.RackID = *h.RackID
	}
	if h.Topics != nil {
		p.Topics = slices.Compact(slices.Sorted(slices.Values(h.Topics)))
	}
	if !p.equal(m.Profile) {
		m.Profile = &p
	}
}

// Deadline returns when the first session ends, or 0 if there are no members.
func (g *Group) Deadline() (first types.Millis) {
	for _, m := range g.members {
		if first == 0 || m.deadline < first {
			first = m.deadline
		}
	}
	return first
}

// Renewals returns when each member has last renewed its session, in no order.
func (g *Group) Renewals() (times []types.Millis) {
	for _, m := range g.members {
		times = append(times, m.renewedAt)
	}
	return times
}

// Expire removes the members whose sessions have ended, and returns their ids.
func (g *Group) Expire(now types.Millis, topics consumer.Topics) (removed []string) {
	for id, m := range g.members {
		if m.deadline <= now {
			delete(g.members, id)
			removed = append(removed, id)
		}
	}
	if len(removed) > 0 {
		g.assign(topics)
	}
	slices.Sort(removed)
	return removed
}
