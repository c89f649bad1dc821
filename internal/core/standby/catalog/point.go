package catalog

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"tidemark/internal/core/types"
)

// NodeState is a node's state after one of its manifests.
type NodeState struct {
	Name       Name
	IntervalMs types.Millis
	State      State
}

// Point is the state of a cluster that can be restored for one time.
type Point struct {
	// Time is that of the newest manifest, or 0 if there is none.
	Time       types.Millis
	IntervalMs types.Millis
	Cluster    Cluster
	// Topics are sorted by name.
	Topics     []Topic
	Partitions map[PartitionID]Partition
	Groups     map[string]*Group
	// Coordinators has the time of each coordinator's groups.
	Coordinators map[int32]types.Millis
	// Used are the manifests from which the point takes something.
	Used []Name
	// RewoundTo is set if RewindGroups has lowered an offset. groupsFrom are the manifests that it used.
	RewoundTo  types.Millis
	groupsFrom []Name
	// NewGroups are those that TakeFirstOffsets has given an offset.
	NewGroups []string
	// groupsChanged has, for each coordinator, a time by which all its offsets had been committed.
	groupsChanged map[int32]types.Millis
}

// Partition is a position, whose AsOf is set, with its chain.
type Partition struct {
	Position
	Chain *Chain
}

// Merge combines the nodes' states. Each is valid for its own time, so the newest of each part counts.
// It leaves out the chains that need a manifest below oldest, which is the lowest order that exists.
func Merge(nodes []NodeState, oldest Order) Point {
	p := Point{Partitions: map[PartitionID]Partition{}, Groups: map[string]*Group{}, Coordinators: map[int32]types.Millis{}}
	date := datesAmong(nodes)
	nodes = slices.SortedFunc(slices.Values(nodes), func(a, b NodeState) int {
		return cmp.Or(cmp.Compare(date(b, b.Name.Time), date(a, a.Name.Time)), b.Name.Compare(a.Name))
	})
	if len(nodes) == 0 {
		return p
	}
	newest := nodes[0]
	p.Time, p.IntervalMs = newest.Name.Time, newest.IntervalMs
	if newest.State.Cluster != nil {
		p.Cluster = *newest.State.Cluster
	}
	for _, t := range newest.State.Topics {
		p.Topics = append(p.Topics, *t)
	}
	slices.SortFunc(p.Topics, func(a, b Topic) int { return strings.Compare(a.Name, b.Name) })
	p.groupsChanged = map[int32]types.Millis{}
	leaders, coordinators := map[PartitionID]int{}, map[int32]int{}
	for i, n := range nodes {
		for id, at := range n.State.Positions {
			part := Partition{*at, n.State.Chains[id]}
			part.AsOf = date(n, cmp.Or(part.AsOf, n.Name.Time))
			usable := newest.State.Topics[id.Topic] != nil && part.Chain != nil && !part.Chain.IsExpired(oldest)
			if usable && part.AsOf > p.Partitions[id].AsOf {
				p.Partitions[id], leaders[id] = part, i
			}
		}
		for number, c := range n.State.Coordinators {
			if at := date(n, cmp.Or(c.AsOf, n.Name.Time)); at > p.Coordinators[number] {
				p.Coordinators[number], coordinators[number] = at, i
				p.groupsChanged[number] = min(at, cmp.Or(c.AsOf, n.State.GroupsChanged, at))
			}
		}
	}
	used := slices.AppendSeq(slices.AppendSeq([]int{0}, maps.Values(leaders)), maps.Values(coordinators))
	slices.Sort(used)
	for _, i := range slices.Compact(used) {
		p.Used = append(p.Used, nodes[i].Name)
		for name, g := range nodes[i].State.Groups {
			if owner, ok := coordinators[g.Coordinator]; ok && owner == i {
				p.Groups[name] = g
			}
		}
	}
	return p
}

// Missing returns the partitions of a topic that the point does not have.
func (p *Point) Missing(t Topic) (numbers []int32) {
	for n := range t.Partitions {
		if _, ok := p.Partitions[PartitionID{t.ID, n}]; !ok {
			numbers = append(numbers, n)
		}
	}
	return numbers
}

// HasAllGroups reports whether the point has the groups of every coordinator.
func (p *Point) HasAllGroups() bool { return len(p.Coordinators) >= int(p.Cluster.Coordinators) }

// IsComplete reports whether the point has topics, with all their partitions and groups.
func (p *Point) IsComplete() bool {
	return len(p.Topics) > 0 && p.HasAllGroups() && !slices.ContainsFunc(p.Topics, func(t Topic) bool { return len(p.Missing(t)) > 0 })
}

// GroupsAsOf returns the time of the oldest group offsets.
func (p *Point) GroupsAsOf() types.Millis {
	at := p.Time
	for _, asOf := range p.Coordinators {
		at = min(at, asOf)
	}
	return at
}

// Reached returns the time up to which the point has everything: that of its oldest part.
func (p *Point) Reached() types.Millis {
	at := p.GroupsAsOf()
	for _, part := range p.Partitions {
		at = min(at, part.AsOf)
	}
	return at
}

// Tolerance is how far a part may be behind a chosen time without that being remarkable.
func (p *Point) Tolerance() types.Millis { return Tolerance(p.IntervalMs) }

// Tolerance is the longest time between two manifests that is not a gap.
func Tolerance(interval types.Millis) types.Millis { return max(3*interval, 5000) }

// Needs returns the order of the oldest manifest that the point depends on.
func (p *Point) Needs() Order {
	needs := Order(1<<63 - 1)
	for _, n := range slices.Concat(p.Used, p.groupsFrom) {
		needs = min(needs, n.Needs)
	}
	return needs
}
