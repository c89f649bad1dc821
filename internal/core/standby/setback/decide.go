package setback

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"tidemark/internal/core/group"
	"tidemark/internal/core/standby/restorepoint"
	"tidemark/internal/core/types"
)

// Key names a committed offset.
type Key struct {
	Group string `json:"group"`
	types.TopicPartition
}

// Change is an offset that has advanced since a time.
type Change struct {
	Key
	From types.Offset `json:"from"`
	// To is the offset of that time, or -1 if the group had none.
	To       types.Offset `json:"to"`
	Metadata string       `json:"metadata,omitempty"`
}

// Reading is one node's response to a Query.
type Reading struct {
	// Age is how long before the query's time the node had last read the offsets.
	Age types.Millis `json:"age"`
	// Known are the groups that had offsets then, sorted.
	Known   []string `json:"known,omitempty"`
	Changes []Change `json:"changes,omitempty"`
	// Unknown are the groups with an offset of which the node cannot tell whether it existed then.
	Unknown []string `json:"unknown,omitempty"`
}

// Range is a log as a failover promotes it.
type Range struct {
	Start types.Offset `json:"s"`
	End   types.Offset `json:"e"`
}

// Evidence is what the nodes have reported.
type Evidence struct {
	// Readings has a list for each of the plan's queries. A node without a history of that time is missing from it.
	Readings [][]Reading
	// Groups are all that have offsets at the source, sorted.
	Groups []string
	// Transactional are the groups whose offsets follow from their transactions.
	Transactional map[string]bool
	// Logs lacks the partitions whose leaders have not responded.
	Logs map[types.TopicPartition]Range
}

// Setback takes groups back to a time.
type Setback struct {
	At types.Millis
	// Causes are the stale partitions, and Changes the offsets to write, in order.
	Causes  []Stale
	Changes []Change
	// Restarted are the groups that had no offset on some partition then, and go back to its log start.
	Restarted []string
}

// Decision is what a failover does about the stale partitions.
type Decision struct {
	Setbacks []Setback
	// Skipped are the stale partitions whose missing records are not written again.
	Skipped []Stale
	// Unknown are the groups that stay ahead of a stale partition, because their earlier offsets are unknown.
	Unknown []string
}

// Decide returns the offsets that count.
func (p Plan) Decide(e Evidence) (d Decision) {
	if !slices.ContainsFunc(e.Groups, func(name string) bool { return !e.Transactional[name] }) {
		return d
	}
	done, covered := map[string]bool{}, map[string]bool{}
	maps.Copy(done, e.Transactional)
	for i, q := range p.Queries() {
		readings := newest(e.Readings[i])
		if len(q.Changelogs) == 0 && len(readings) > 0 && readings[0].Age > restorepoint.MaxRewind {
			readings = nil
		}
		s, groups := Setback{At: q.At, Causes: p.Recent}, e.Groups
		if len(q.Changelogs) > 0 {
			s.Causes, groups = p.changelogsOf(q, e.Groups)
		}
		if len(readings) == 0 {
			if len(q.Changelogs) == 0 {
				d.Skipped = p.Recent
			}
			continue
		}
		wanted := map[string]bool{}
		for _, name := range groups {
			wanted[name], done[name] = wanted[name] || !done[name], true
		}
		for _, cause := range s.Causes {
			covered[cause.Topic] = covered[cause.Topic] || len(q.Changelogs) > 0
		}
		d.Unknown = append(d.Unknown, s.fill(readings, wanted, e.Logs)...)
		if len(s.Changes) > 0 {
			d.Setbacks = append(d.Setbacks, s)
		}
	}
	isCovered := func(s Stale) bool { return covered[s.Topic] && s.Copied > 0 }
	d.Skipped = slices.Concat(slices.DeleteFunc(slices.Clone(p.Old), isCovered), d.Skipped)
	return d
}

// changelogsOf returns the partitions of those of a query's changelogs that have an owner, and the owners.
func (p Plan) changelogsOf(q Query, groups []string) (partitions []Stale, owners []string) {
	owned := map[string]bool{}
	for _, topic := range q.Changelogs {
		if owner := ownerOf(topic, groups); owner != "" {
			owned[topic], owners = true, append(owners, owner)
		}
	}
	return slices.DeleteFunc(slices.Clone(p.Old), func(s Stale) bool { return !owned[s.Topic] }), owners
}

// newest leaves out the nodes that were down or cut off from the source at the time, and sorts the others by age.
func newest(readings []Reading) []Reading {
	sorted := slices.SortedFunc(slices.Values(readings), func(a, b Reading) int { return cmp.Compare(a.Age, b.Age) })
	if len(sorted) == 0 {
		return nil
	}
	limit := sorted[0].Age + restorepoint.Margin
	return slices.DeleteFunc(sorted, func(r Reading) bool { return r.Age > limit })
}

// fill chooses the offsets of the wanted groups, and returns those of them that have an unknown one.
// Each node's offset was read before the time, so the highest is safe.
func (s *Setback) fill(readings []Reading, wanted map[string]bool, logs map[types.TopicPartition]Range) (unknown []string) {
	merged := map[Key]Change{}
	for _, r := range readings {
		knowsLess := func(name string) bool {
			return !r.knows(name) && slices.ContainsFunc(readings, func(other Reading) bool { return other.knows(name) })
		}
		for _, name := range r.Unknown {
			if wanted[name] && !knowsLess(name) {
				unknown = append(unknown, name)
			}
		}
		for _, c := range r.Changes {
			best, isListed := merged[c.Key]
			if wanted[c.Group] && !knowsLess(c.Group) && (!isListed || c.To > best.To) {
				merged[c.Key] = c
			}
		}
	}
	for _, key := range slices.SortedFunc(maps.Keys(merged), compareKeys) {
		c := merged[key]
		log, isKnown := logs[key.TopicPartition]
		if !isKnown && c.To < 0 {
			unknown = append(unknown, c.Group)
			continue
		}
		to := max(c.To, log.Start) // a lower offset would have the consumer reset its position, perhaps to the end
		if to >= c.From || isKnown && to >= log.End {
			continue // the promotion lowers it to the log end
		}
		if c.To < 0 {
			s.Restarted = append(s.Restarted, c.Group)
		}
		if c.Metadata != group.ShareStart {
			c.Metadata = group.MetadataAt(c.Metadata, c.To, to)
		}
		c.To = to
		s.Changes = append(s.Changes, c)
	}
	return unknown
}

func (r Reading) knows(name string) bool {
	_, found := slices.BinarySearch(r.Known, name)
	return found
}

func compareKeys(a, b Key) int {
	return cmp.Or(strings.Compare(a.Group, b.Group), strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
}
