package applications

import (
	"fmt"
	"slices"

	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/outcome"
)

// Splits returns the ways in which the restore leaves applications inexact. hasHistory reports
// whether a group's earlier offsets are known.
func (f Found) Splits(hasHistory func(group string) bool) (changes []outcome.Change) {
	for _, app := range f.Applications {
		add := func(topic, text string) {
			if f.Topics[topic].Unrestorable {
				text += "; the standby does not have this topic as it was then"
			}
			changes = append(changes, outcome.Change{Kind: outcome.KindGroup, Harm: outcome.SplitApplication, Topic: topic,
				Group: app.Group, Text: fmt.Sprintf("the exactly-once application %q %s", app.Group, text)})
		}
		for _, name := range app.Outputs {
			if slices.Contains(f.Missing, name) {
				add(name, "keeps its newer output here, and would write it twice")
			}
		}
		for _, name := range app.Inputs {
			switch {
			case slices.Contains(f.Missing, name):
				add(name, "keeps its position on this input, and would not write its lost output again")
			case !hasHistory(app.Group):
				add(name, "is outside the mirror's --groups, so its offsets may not match its output")
			case app.OutputUnknown:
				add(name, "reads this input again and may write its output twice, which cannot be found")
			}
		}
	}
	return changes
}

// Summary names each application with its topics.
func (f Found) Summary() (lines []string) {
	for _, app := range f.Applications {
		if len(app.Inputs) > 0 && len(app.Outputs) > 0 {
			lines = append(lines, fmt.Sprintf("The exactly-once application %q reads %s and writes %s.",
				app.Group, phrase.Names(app.Inputs), phrase.Names(app.Outputs)))
		}
	}
	return lines
}
