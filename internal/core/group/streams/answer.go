package streams

import (
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/core/phrase"
)

// StatusCode is a condition that a successful heartbeat reports. The values are Kafka's.
type StatusCode int8

// The status codes.
const (
	StaleTopology StatusCode = iota
	MissingSourceTopics
	IncorrectlyPartitionedTopics
	MissingInternalTopics
	ShutdownApplication
	AssignmentDelayed
	MissingClientTags
)

// Status is a condition with a text for the application's log.
type Status struct {
	Code   StatusCode
	Detail string
}

// Answer is the response to an accepted heartbeat. Tasks and Endpoints are nil if the member has them already.
type Answer struct {
	Epoch         int32
	Settings      Settings
	Statuses      []Status
	Tasks         Tasks
	EndpointEpoch int32
	Endpoints     []EndpointPartitions
	// Missing are the internal topics of Topology that have to be created.
	Missing  []InternalTopic
	Topology *Topology
}

// EndpointPartitions lists the input partitions whose state can be queried at an endpoint, by topic.
type EndpointPartitions struct {
	Endpoint
	Active, Standby map[string][]int32
}

func (g *Group) answer(env Env, h *Heartbeat, before *Position) Answer {
	p, s := g.position(h.MemberID), g.session(h.MemberID)
	a := Answer{Epoch: p.Epoch, Settings: env.Settings, Statuses: g.statuses(env, h), Missing: g.layout.missing, Topology: g.topology}
	hasChanged := !maps.Equal(before.Assigned, p.Assigned)
	if h.Owned != nil && maps.Equal(h.Owned, p.Assigned) {
		s.isUnconfirmed = false
	} else if !s.wasAnswered && !h.joins() { // the previous coordinator's last response may have been lost
		s.isUnconfirmed = true
	}
	if hasChanged || s.isUnconfirmed || h.joins() || h.Epoch != before.Epoch {
		a.Tasks = p.Assigned
		s.isUnconfirmed = p.Epoch == h.Epoch
	}
	if hasChanged && g.members[h.MemberID].Endpoint != (Endpoint{}) {
		g.endpointsChanged()
	}
	a.EndpointEpoch = g.endpointEpoch
	// The endpoint epoch is not stored, so a member may know the same number from another coordinator.
	mayBeOutdated := (h.joins() || !s.wasAnswered) && len(g.listEndpoints()) > 0
	if h.EndpointEpoch != g.endpointEpoch || mayBeOutdated {
		a.Endpoints = g.listEndpoints()
	}
	s.wasAnswered = true
	return a
}

func (g *Group) statuses(env Env, h *Heartbeat) (all []Status) {
	m := g.members[h.MemberID]
	if m.TopologyEpoch < g.topology.Epoch {
		detail := fmt.Sprintf("The member has topology epoch %d, and the group has %d.", m.TopologyEpoch, g.topology.Epoch)
		all = append(all, Status{StaleTopology, detail})
	}
	if g.Epoch() > g.targetEpoch() {
		all = append(all, Status{AssignmentDelayed, "The assignment waits for the initial rebalance delay or the assignment interval."})
	}
	if g.layout.problem != nil {
		all = append(all, *g.layout.problem)
	}
	if g.shutdownBy != "" {
		all = append(all, Status{ShutdownApplication, fmt.Sprintf("Member %.100s has asked the application to shut down.", g.shutdownBy)})
	}
	missing := slices.DeleteFunc(slices.Clone(env.RackTags), func(key string) bool {
		return slices.ContainsFunc(m.Tags, func(tag Pair) bool { return tag.Key == key })
	})
	if len(missing) > 0 {
		all = append(all, Status{MissingClientTags, "The member lacks the client tags " + phrase.Names(missing) + "."})
	}
	return all
}

func (g *Group) endpointsChanged() {
	g.endpointEpoch++
	g.endpoints = nil
}

// listEndpoints has one entry for all threads of an instance, because Java's client 4.3 keeps only the last.
func (g *Group) listEndpoints() []EndpointPartitions {
	if g.endpoints != nil {
		return g.endpoints
	}
	inputs := map[string][]string{}
	for _, s := range g.topology.Subtopologies {
		inputs[s.ID] = s.Inputs()
	}
	g.endpoints = []EndpointPartitions{}
	entries := map[Endpoint]EndpointPartitions{}
	for _, id := range g.memberIDs() {
		endpoint := g.members[id].Endpoint
		if endpoint == (Endpoint{}) {
			continue
		}
		entry, isListed := entries[endpoint]
		if !isListed {
			entry = EndpointPartitions{endpoint, map[string][]int32{}, map[string][]int32{}}
			entries[endpoint] = entry
			g.endpoints = append(g.endpoints, entry)
		}
		g.addPartitions(entry.Active, g.position(id).Assigned.Lists(Active), inputs)
		g.addPartitions(entry.Standby, g.position(id).Assigned.Lists(Standby), inputs)
	}
	return g.endpoints
}

func (g *Group) addPartitions(to map[string][]int32, lists []TaskList, inputs map[string][]string) {
	for _, list := range lists {
		for _, topic := range inputs[list.Subtopology] {
			existing, _ := slices.BinarySearch(list.Partitions, g.layout.existing[topic])
			if existing > 0 {
				to[topic] = append(to[topic], list.Partitions[:existing]...)
			}
		}
	}
}
