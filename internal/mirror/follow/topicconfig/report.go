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
	topics, differences := map[string][]string{}, map[string]Difference{}
	var tiered []string
	for topic, r := range results {
		if r.Tiered {
			tiered = append(tiered, topic)
		}
		for _, d := range r.Differences {
			if !d.Harmless {
				topics[d.Text], differences[d.Text] = append(topics[d.Text], topic), d
			}
		}
	}
	var notes []verdict.Note
	for _, text := range slices.Sorted(maps.Keys(topics)) {
		d := differences[text]
		note := verdict.Note{
			Area: verdict.Settings, Level: verdict.Warn, ID: "topic-" + d.Key,
			Detail: fmt.Sprintf("%s: %s", phrase.Names(topics[text]), text),
			Fix:    "give both clusters the same value, or accept this finding",
		}
		if d.Unsupported {
			note.Fix = "accept this finding if no application depends on that setting"
		}
		if IsRetention(d.Key) {
			note.Kind = verdict.Chosen
		}
		notes = append(notes, note)
	}
	if len(tiered) > 0 {
		notes = append(notes, verdict.Note{
			Area: verdict.Settings, Level: verdict.Pass,
			Detail: phrase.Names(tiered) + ": the source uses tiered storage, and the whole copy is on local disks here",
		})
	}
	return notes
}
