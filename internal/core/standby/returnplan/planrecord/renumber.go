package planrecord

import (
	"slices"
	"strings"

	"tidemark/internal/core/meta"
)

// Renumbered names the topics that an operation renumbers, in order.
func Renumbered(ret *meta.Return) []string {
	return NamesOf(slices.DeleteFunc(slices.Clone(ret.Topics), func(t meta.ReturnTopic) bool { return !t.Renumber }))
}

// RenumberedReaders returns the consumer groups among sorted offsets that depend on a renumbered topic, and those of
// them that are Kafka Streams applications with local state. Streams names its changelogs after its group.
func RenumberedReaders(ret *meta.Return, offsets []meta.RestoredOffset) (groups, streams []string) {
	affected, hasState := map[string]bool{}, map[string]bool{}
	for _, t := range ret.Topics {
		for i, c := range t.Name {
			if group := t.Name[:i]; c == '-' && strings.HasSuffix(t.Name, "-changelog") {
				hasState[group], affected[group] = true, affected[group] || t.Renumber
			}
		}
	}
	for _, o := range offsets {
		if !IsShareStart(o) && (affected[o.Group] || ret.Topic(o.Topic).Renumber) {
			groups = append(groups, o.Group)
		}
	}
	groups = slices.Compact(groups)
	return groups, slices.DeleteFunc(slices.Clone(groups), func(group string) bool { return !hasState[group] })
}
