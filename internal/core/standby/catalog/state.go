package catalog

import (
	"bytes"
	"encoding/json"
	"maps"
)

// Clone returns a state whose maps can be modified.
func (s State) Clone() State { return State{}.Apply(s) }

// Apply modifies the state's maps, and returns the state after the changes.
func (s State) Apply(changes State) State {
	if changes.Cluster != nil {
		s.Cluster = changes.Cluster
	}
	s.Topics = apply(s.Topics, changes.Topics)
	s.Positions = apply(s.Positions, changes.Positions)
	s.Chains = apply(s.Chains, changes.Chains)
	s.Coordinators = apply(s.Coordinators, changes.Coordinators)
	s.Groups = apply(s.Groups, changes.Groups)
	s.GroupsChanged = changes.GroupsChanged
	s.Points = apply(s.Points, changes.Points)
	s.PointTopics = apply(s.PointTopics, changes.PointTopics)
	return s
}

// Changes returns what turns s into next.
func (s State) Changes(next State) State {
	changes := State{
		Topics: diff(s.Topics, next.Topics), Positions: diff(s.Positions, next.Positions), Chains: diff(s.Chains, next.Chains),
		Coordinators: diff(s.Coordinators, next.Coordinators), Groups: diff(s.Groups, next.Groups),
		GroupsChanged: next.GroupsChanged, Points: diff(s.Points, next.Points),
		PointTopics: diff(s.PointTopics, next.PointTopics),
	}
	if !same(s.Cluster, next.Cluster) {
		changes.Cluster = next.Cluster
	}
	return changes
}

func apply[K comparable, V any](to, changes map[K]*V) map[K]*V {
	if to == nil {
		to = make(map[K]*V, len(changes))
	}
	for key, value := range changes {
		if value == nil {
			delete(to, key)
		} else {
			to[key] = value
		}
	}
	return to
}

func diff[K comparable, V any](old, next map[K]*V) map[K]*V {
	changes := maps.Clone(next)
	if changes == nil {
		changes = map[K]*V{}
	}
	for key, value := range old {
		switch now := next[key]; {
		case now == nil:
			changes[key] = nil
		case same(value, now):
			delete(changes, key)
		}
	}
	return changes
}

func same[V any](a, b *V) bool {
	if a == b {
		return true
	}
	x, _ := json.Marshal(a) // plain structs
	y, _ := json.Marshal(b)
	return bytes.Equal(x, y)
}
