package catalog

import (
	"slices"

	"tidemark/internal/core/types"
)

// dates returns the time from which each manifest counts. That is its own, unless its node's clock has gone back.
func (l Listing) dates() []types.Millis {
	nodes := map[types.BrokerID][]types.Millis{}
	for _, n := range l {
		nodes[n.Node] = append(nodes[n.Node], n.Time)
	}
	for _, times := range nodes {
		straighten(times)
	}
	dates := make([]types.Millis, len(l))
	for i, n := range l {
		dates[i], nodes[n.Node] = nodes[n.Node][0], nodes[n.Node][1:]
	}
	return dates
}

// straighten makes one node's times rise. Those of a clock that was ahead become the time of its correction, and
// those of a clock that is behind follow the last time before them. Either way, the period becomes a gap.
func straighten(times []types.Millis) {
	for i := 1; i < len(times); i++ {
		now, high := times[i], times[i-1]
		if now >= high {
			continue
		}
		first, _ := slices.BinarySearch(times[:i], now+1)
		end := i + 1
		for end < len(times) && times[end] < high {
			end++
		}
		wasAhead := end-i >= i // from the node's first manifest on, if it has kept the new time for longer
		if first > 0 {
			wasAhead = now-times[first-1] >= high-times[first] // the period fits in before the correction
		}
		if wasAhead {
			for k := first; k < i; k++ {
				times[k] = now
			}
			continue
		}
		for k := i; k < end; k++ {
			times[k] = high + 1
		}
	}
}

// LastDate returns the latest time, up to at, from which a manifest counts.
func (l Listing) LastDate(at types.Millis) (last types.Millis) {
	for _, date := range l.dates() {
		if date <= at {
			last = max(last, date)
		}
	}
	return last
}

// before dates a part whose own time is wrong. It yields to what other nodes had then, or makes the point incomplete.
func before(n NodeState) types.Millis { return n.Name.Time - Tolerance(n.IntervalMs) - 1 }

// datesAmong returns a function that dates the parts of the nodes' states. A time is wrong if it is later than the
// manifest that has it. It is also wrong if another node has seen it, and has written afterwards at a much earlier time.
func datesAmong(nodes []NodeState) func(NodeState, types.Millis) types.Millis {
	return func(n NodeState, at types.Millis) types.Millis {
		if at > n.Name.Time {
			return before(n)
		}
		if n.Name.Order != Order(n.Name.Time) {
			return at // its order follows another node's clock, so higher ones prove nothing
		}
		for _, other := range nodes {
			if other.Name.Order > Order(at) && at-other.Name.Time > Tolerance(other.IntervalMs) {
				return before(other)
			}
		}
		return at
	}
}
