package briefing

import (
	"slices"

	"tidemark/internal/core/standby/note"
	"tidemark/internal/mirror/report/inspect"
	"tidemark/internal/mirror/status"
)

// toStop names the applications that should not run through a failover, as far as a mirror's topics show them.
func toStop(st status.Status) []note.Note {
	// Nothing at the standby shows such consumers. The result asks for them, but a route hook has moved them by then.
	notes := []note.Note{note.Detail.Of("positions").
		Says("Consumers that keep their own offsets can skip new records unless you stop them first.")}
	if slices.ContainsFunc(st.Partitions, func(p status.PartitionStatus) bool { return inspect.ConnectTopic.MatchString(p.Topic) }) {
		notes = append(notes, note.Before.Of("connect").Asks("Stop Kafka Connect's workers until the failover has ended. "+
			"They then resume from the mirrored positions, and a source can send its lost records again."))
	}
	return notes
}
