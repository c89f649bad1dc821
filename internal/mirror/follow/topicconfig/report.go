package topicconfig

import (
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/verdict"
)

// Notes warns once of each difference that can affect applications, and names the topics that have it.
func Notes(results map[string]Result) []verdict.Note {
	topics, keys := map[string][]string{}, map[string]string{}
	for topic, r := range results {
		for _, d := range r.Differences {
			if !d.Harmless {
				topics[d.Text], keys[d.Text] = append(topics[d.Text], topic), d.Key
			}
		}
	}
	var notes []verdict.Note
	for _, text := range slices.Sorted(maps.Keys(topics)) {
		note := verdict.Note{
			Area: verdict.Settings, Level: verdict.Warn, ID: "topic-" + keys[text],
			Detail: fmt.Sprintf("%s: %s", phrase.Names(topics[text]), text),
			Fix:    "give both clusters the same value, or accept this finding",
		}
		if IsRetention(keys[text]) {
			note.Kind = verdict.Chosen
		}
		notes = append(notes, note)
	}
	return notes
}
