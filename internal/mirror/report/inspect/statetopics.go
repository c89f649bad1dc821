package inspect

import (
	"regexp"
	"slices"

	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/verdict"
)

// ConnectTopic matches the customary names of the topics in which Kafka Connect keeps its state.
var ConnectTopic = regexp.MustCompile(`(?i)(^|[._-])connect([._-].*)?[._-](configs?|offsets?|status(es)?)($|[._-])`)

// stateTopics recognizes, by their customary names, the topics in which other systems keep their state.
var stateTopics = []struct {
	name *regexp.Regexp
	loss string
}{
	{regexp.MustCompile(`^_{1,2}schemas(_encoders)?$|^kafkasql-journal$`), "a schema registry would have no schemas"},
	{ConnectTopic, "Kafka Connect would lose its connectors or their positions"},
	{regexp.MustCompile(`(?i)(^|[._-])(schema[._-]?(history|changes)|db[._-]?history)($|[._-])`), "Debezium could not resume without its schema history"},
}

// StateTopics warns of the state topics among those that a mirror's filter leaves out.
func StateTopics(mirror string, filtered []string) (notes []verdict.Note) {
	for _, kind := range stateTopics {
		if names := slices.DeleteFunc(slices.Clone(filtered), func(name string) bool { return !kind.name.MatchString(name) }); len(names) > 0 {
			notes = append(notes, verdict.Note{Area: verdict.Topics, Level: verdict.Warn, Kind: verdict.Chosen, Fix: "tidemark mirror alter " + mirror + " --topics RE --exclude RE",
				Detail: "after a failover, " + kind.loss + ": the mirror's filter leaves out " + phrase.Names(names)})
		}
	}
	return notes
}
