package catalog

import (
	"cmp"
	"slices"

	"tidemark/internal/core/types"
)

// Listing is the manifests of an archive, sorted by Name.Compare.
type Listing []Name

// fullsTried bounds how many of a node's full manifests a reader tries, which are two days' by default.
const fullsTried = 48

// UpTo returns each node's last manifests up to a time, oldest first.
func (l Listing) UpTo(at types.Millis) map[types.BrokerID][]Name {
	nodes, fulls := map[types.BrokerID][]Name{}, map[types.BrokerID]int{}
	for i, date := range slices.Backward(l.dates()) {
		n := l[i]
		if date > at || fulls[n.Node] == fullsTried {
			continue
		}
		nodes[n.Node] = append(nodes[n.Node], n)
		if n.Full {
			fulls[n.Node]++
		}
	}
	for _, names := range nodes {
		slices.Reverse(names)
	}
	return nodes
}

// Oldest returns the lowest order that exists.
func (l Listing) Oldest() Order {
	if len(l) == 0 {
		return 1<<63 - 1
	}
	return l[0].Order
}

// IsExpired reports whether a manifest depends on objects that have been pruned. It may still
// hold extents that later manifests need.
func (l Listing) IsExpired(n Name) bool { return n.Needs < l.Oldest() }

// Times returns the times of the manifests that have not expired, in order.
func (l Listing) Times() (times []types.Millis) {
	for i, date := range l.dates() {
		if !l.IsExpired(l[i]) {
			times = append(times, date)
		}
	}
	slices.Sort(times)
	return times
}

// Beginning returns the first time at which no running node's manifest has expired, or 0 if all have.
func (l Listing) Beginning() (at types.Millis) {
	expired := map[string]bool{}
	for i, date := range l.dates() {
		n := l[i]
		if !l.IsExpired(n) && (at == 0 || expired[n.Stream]) {
			at = max(at, date)
		}
		expired[n.Stream] = l.IsExpired(n)
	}
	return at
}

// Gap is a period in which no node has written a manifest, or a node that kept running has written none.
type Gap struct {
	From types.Millis `json:"from"`
	To   types.Millis `json:"to"`
}

// Gaps returns those that are longer than tolerance, in order and without overlaps. A node that was
// stopped leaves none while others write, because they take over its partitions.
func (l Listing) Gaps(tolerance types.Millis) []Gap {
	var found []Gap
	const anyStream = ""
	last := map[string]types.Millis{}
	dates, byTime := l.dates(), make([]int32, len(l))
	for i := range byTime {
		byTime[i] = int32(i)
	}
	slices.SortFunc(byTime, func(a, b int32) int { return cmp.Compare(dates[a], dates[b]) })
	for _, i := range byTime {
		n := l[i]
		n.Time = dates[i]
		if l.IsExpired(n) {
			continue
		}
		for _, stream := range []string{anyStream, n.Stream} {
			if from, ok := last[stream]; ok && n.Time-from > tolerance {
				found = append(found, Gap{from, n.Time})
			}
			last[stream] = n.Time
		}
	}
	slices.SortFunc(found, func(a, b Gap) int { return cmp.Compare(a.From, b.From) })
	gaps := []Gap{}
	for _, g := range found {
		if n := len(gaps) - 1; n >= 0 && g.From < gaps[n].To {
			gaps[n].To = max(gaps[n].To, g.To)
		} else {
			gaps = append(gaps, g)
		}
	}
	return gaps
}

// KeepFrom returns the order below which no object is needed to restore the time of a point, or any later time.
func (l Listing) KeepFrom(oldest *Point) Order {
	keep := oldest.Needs()
	for i, date := range l.dates() {
		if date > oldest.Time || l[i].Time > oldest.Time {
			keep = min(keep, l[i].Needs)
		}
	}
	return keep
}
