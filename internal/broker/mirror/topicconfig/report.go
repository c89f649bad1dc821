package topicconfig

import (
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/core/verdict"
)

// Notes reports each difference once, with the topics that have it.
func Notes(results map[string]Result) []verdict.Note {
	topics, retention := map[string][]string{}, map[string]bool{}
	for topic, r := range results {
		for _, d := range r.Differences {
			topics[d.Text], retention[d.Text] = append(topics[d.Text], topic), IsRetention(d.Key)
		}
	}
	var notes []verdict.Note
	for _, text := range slices.Sorted(maps.Keys(topics)) {
		note := verdict.Note{Area: verdict.Settings, Level: verdict.Warn, Detail: fmt.Sprintf("%s: %s", verdict.Names(topics[text]), text)}
		if retention[text] {
			note.Kind = verdict.Chosen
		}
		notes = append(notes, note)
	}
	return notes
}
