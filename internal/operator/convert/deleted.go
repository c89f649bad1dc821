package convert

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"tidemark/internal/operator/convert/kafkadir"
	"tidemark/internal/operator/convert/statetopics"
)

// deletedAtKafka names the partitions whose log start Kafka has raised. The files do not show whether a client has asked for
// that, or Kafka's retention has deleted too much. So an undo keeps the records.
func (d directories) deletedAtKafka(m *mark) []string {
	notes := named{}
	for i, dir := range d.final {
		if isStaged, _ := d.exists(d.staging[i]); isStaged { // inspect has reported any error
			dir = d.staging[i]
		}
		names := slices.DeleteFunc(slices.Sorted(maps.Keys(m.Ends[i])), isGenerated)
		own, ownErr := kafkadir.LogStarts(d.fs, d.own[i], names)
		kafkas, kafkasErr := kafkadir.LogStarts(d.fs, dir, names)
		if err := errors.Join(ownErr, kafkasErr); err != nil {
			notes.add("Any records that Kafka has deleted come back, and they cannot be listed", err.Error())
			continue
		}
		for _, name := range names {
			if kafkas[name] > own[name] {
				notes.add("Records that Kafka has deleted come back. Unless its retention did that, delete them again",
					fmt.Sprintf("%s below offset %d", name, kafkas[name]))
			}
		}
	}
	return notes.sentences("")
}

// isGenerated reports whether Kafka's log of a partition was written for it, and so has another log start.
func isGenerated(partition string) bool {
	topic := partition[:max(0, strings.LastIndexByte(partition, '-'))]
	return isStateTopic(topic) || topic == statetopics.ShareState
}
