package setback

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"tidemark/internal/core/standby/restorepoint"
	"tidemark/internal/core/types"
)

// Stale is a partition that may lack what was written before an offset was read. Copied is 0 if it is unknown.
type Stale struct {
	types.TopicPartition
	Copied types.Millis
}

// Plan has the stale partitions, in order.
type Plan struct {
	// Recent are within restorepoint.MaxRewind of the newest offset, and set all groups back.
	Recent []Stale
	// Old set back only the group whose changelog they are.
	Old []Stale
	// Others is the time up to which all other partitions have been copied, or 0.
	Others types.Millis
}

// Plan finds the stale partitions. It is empty for a mirror that is caught up.
func (p Progress) Plan() (plan Plan) {
	plan.Others = p.Copied
	for _, topic := range slices.Sorted(maps.Keys(p.Behind)) {
		for _, n := range slices.Sorted(maps.Keys(p.Behind[topic])) {
			t := p.Behind[topic][n]
			stale := Stale{types.TopicPartition{Topic: topic, Partition: n}, t.Copied}
			switch {
			case t.Trusted >= p.ReadAt:
				plan.Others = min(cmp.Or(plan.Others, t.Copied), cmp.Or(t.Copied, plan.Others))
			case t.Copied > 0 && p.ReadAt-t.Copied <= restorepoint.MaxRewind:
				plan.Recent = append(plan.Recent, stale)
			default:
				plan.Old = append(plan.Old, stale)
			}
		}
	}
	return plan
}

// IsEmpty reports whether all offsets count.
func (p Plan) IsEmpty() bool { return len(p.Recent)+len(p.Old) == 0 }

// Query asks for the offsets of a time. If it has changelogs, it concerns only the groups that they may belong to.
type Query struct {
	At         types.Millis `json:"at"`
	Changelogs []string     `json:"changelogs,omitempty"`
}

// Concerns reports whether a query needs a group's offsets.
func (q Query) Concerns(group string) bool {
	return len(q.Changelogs) == 0 || slices.ContainsFunc(q.Changelogs, func(topic string) bool {
		return mayOwn(group, topic)
	})
}

// Queries returns the times that groups go back to, the oldest first.
func (p Plan) Queries() (queries []Query) {
	oldest := map[string]types.Millis{}
	for _, s := range p.Old {
		if isChangelog(s.Topic) && s.Copied > 0 {
			oldest[s.Topic] = min(cmp.Or(oldest[s.Topic], s.Copied), s.Copied)
		}
	}
	topics := slices.SortedFunc(maps.Keys(oldest), func(a, b string) int {
		return cmp.Or(cmp.Compare(oldest[a], oldest[b]), strings.Compare(a, b))
	})
	for _, topic := range topics {
		// Each query reads the history once more, so changelogs that stopped together share one.
		if len(queries) == 0 || oldest[topic]-queries[len(queries)-1].At > restorepoint.Margin {
			queries = append(queries, Query{At: oldest[topic]})
		}
		last := &queries[len(queries)-1]
		last.Changelogs = append(last.Changelogs, topic)
	}
	if len(p.Recent) > 0 {
		stalest := slices.MinFunc(p.Recent, func(a, b Stale) int { return cmp.Compare(a.Copied, b.Copied) })
		// The groups reread anyway, so no partition gets the benefit of the doubt.
		queries = append(queries, Query{At: min(stalest.Copied, cmp.Or(p.Others, stalest.Copied))})
	}
	return queries
}

// Kafka Streams and Faust name a changelog GROUP-STORE-changelog, and Quix Streams changelog__GROUP--TOPIC--STORE.
const (
	changelogSuffix = "-changelog"
	changelogPrefix = "changelog__"
)

func isChangelog(topic string) bool {
	return strings.HasSuffix(topic, changelogSuffix) || strings.HasPrefix(topic, changelogPrefix)
}

func mayOwn(group, topic string) bool {
	return strings.HasSuffix(topic, changelogSuffix) && strings.HasPrefix(topic, group+"-") ||
		strings.HasPrefix(topic, changelogPrefix+group+"--")
}

// ownerOf returns the group with the longest name that a changelog begins with, or "".
func ownerOf(topic string, groups []string) (owner string) {
	for _, group := range groups {
		if len(group) > len(owner) && mayOwn(group, topic) {
			owner = group
		}
	}
	return owner
}
