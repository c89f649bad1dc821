package returnplan

import (
	"slices"
	"strings"

	"tidemark/internal/core/meta"
)

var noteStateLacksTail = Warning("state-lacks-tail", "A stream processor that has restored its state here lacks the input that it "+
	"had processed only at Kafka, and an append does not repeat that input. To deliver it again, pass --rebuild for")

// warnOfRestoredState names the appended inputs of the groups whose changelogs have a tail. Only the operator knows
// whether such a group has kept its local state, in which case a delivery would count that input twice.
func warnOfRestoredState(p *Planning) {
	var changelogs []string
	for _, t := range p.Topics {
		if strings.Contains(t.Name, "changelog") && (t.Shown.TailRecords > 0 || t.applicationFacts().Truncated) {
			changelogs = append(changelogs, t.Name)
		}
	}
	for _, t := range p.Topics {
		if t.Plan.Mode == meta.ModeAppend && t.Shown.TailRecords > 0 && t.isReadInto(changelogs) {
			t.Add(noteStateLacksTail)
		}
	}
}

// isReadInto reports whether any of the changelogs is named after a group that reads the topic.
func (t *TopicDraft) isReadInto(changelogs []string) bool {
	for group := range t.Readers {
		if slices.ContainsFunc(changelogs, func(name string) bool { return strings.Contains(name, group+"-") }) {
			return true
		}
	}
	return false
}
