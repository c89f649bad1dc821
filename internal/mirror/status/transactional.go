package status

import (
	"maps"
	"slices"
)

// TransactionalGroup is a group that commits its offsets of some mirrored topics in transactions.
type TransactionalGroup struct {
	Group  string   `json:"group"`
	Topics []string `json:"topics"`
}

// MergeGroups returns one entry for each group, with groups and topics in order.
func MergeGroups(list []TransactionalGroup) (merged []TransactionalGroup) {
	topics := map[string][]string{}
	for _, g := range list {
		topics[g.Group] = append(topics[g.Group], g.Topics...)
	}
	for _, name := range slices.Sorted(maps.Keys(topics)) {
		slices.Sort(topics[name])
		merged = append(merged, TransactionalGroup{Group: name, Topics: slices.Compact(topics[name])})
	}
	return merged
}

// GroupsOn names the groups that consume any of the topics, or all groups if topics is empty.
func GroupsOn(list []TransactionalGroup, topics []string) (names []string) {
	for _, g := range list {
		if len(topics) == 0 || slices.ContainsFunc(g.Topics, func(t string) bool { return slices.Contains(topics, t) }) {
			names = append(names, g.Group)
		}
	}
	return names
}
