package briefing

import (
	"regexp"
	"slices"

	"tidemark/internal/core/standby/note"
	"tidemark/internal/mirror/report/inspect"
	"tidemark/internal/mirror/status"
)

// mirrorMakerTopic matches the topics that MirrorMaker 2 creates in a cluster that it reads. The separator of the
// offset-syncs topic is configurable.
var mirrorMakerTopic = regexp.MustCompile(`^mm2-(offset-syncs|offsets|configs|status).+internal$`)

// toStop names the applications that should not run through a failover, as far as a mirror's topics show them.
func toStop(st status.Status) []note.Note {
	// Nothing at the standby shows such consumers. The result asks for them, but a route hook has moved them by then.
	notes := []note.Note{note.Detail.Of("positions").
		Says("Consumers that keep their own offsets can skip new records unless you stop them first.")}
	var topics []string
	for _, p := range st.Partitions {
		topics = append(topics, p.Topic)
	}
	if slices.ContainsFunc(topics, inspect.ConnectTopic.MatchString) {
		notes = append(notes, note.Before.Of("connect").Asks("Stop Kafka Connect's workers until the failover has ended. "+
			"They then resume from the mirrored positions, and a source can send its lost records again."))
	}
	if slices.ContainsFunc(append(topics, st.OnlyAtSource...), mirrorMakerTopic.MatchString) {
		notes = append(notes, mirrorMakerInFailover(st.Mirror)...)
	}
	return notes
}

// mirrorMakerInFailover has MirrorMaker 2's offsets lowered. It stores them in its target cluster, without leader
// epochs, so a task that starts after a lost tail skips records, or finds its offset out of range and copies the
// partition again. The advice is the same with a route hook: a running task does notice the truncation, but stores no
// lower offset until the partition gets a record, and any new topic restarts it.
func mirrorMakerInFailover(mirror string) []note.Note {
	const offsets = "--bootstrap-server TARGET --topic mm2-offsets.ALIAS.internal"
	return []note.Note{
		note.Before.Of("mirrormaker").
			Asks("If MirrorMaker 2 copies from the source, stop it, even if a route hook would move it."),
		note.After.Of("mirrormaker-offsets").Asks("Lower MirrorMaker 2's offsets in its target cluster, or it can "+
			"skip records and copy topics again. Then start it against this cluster, with the source's ALIAS "+
			"unchanged. In a Connect cluster, the topic is offset.storage.topic.",
			"kafka-console-consumer.sh "+offsets+" --from-beginning --isolation-level read_committed "+
				"--timeout-ms 10000 --property print.key=true > stored.txt",
			"tidemark mirror positions "+mirror+" --lower stored.txt > lowered.txt",
			"kafka-console-producer.sh "+offsets+" --property parse.key=true < lowered.txt"),
	}
}

// mirrorMakerInReturn says what a return means for the offsets that MirrorMaker 2 has stored here.
func mirrorMakerInReturn(p status.ReturnPlan) []note.Note {
	var isUsed bool
	var shifted, replayed []string
	for _, t := range p.Topics {
		if mirrorMakerTopic.MatchString(t.Topic) {
			isUsed = true
			continue
		}
		if t.Renumber {
			shifted = append(shifted, t.Topic)
		}
		if t.Deliver {
			replayed = append(replayed, t.Topic)
		}
	}
	if !isUsed {
		return nil
	}
	notes := []note.Note{note.Before.Of("mirrormaker").Asks("If MirrorMaker 2 copies from this cluster, stop it. " +
		"Start it against Kafka after the return, with the source's alias unchanged.")}
	if len(replayed) > 0 {
		notes = append(notes, note.Warning.Of("mirrormaker-repeats").
			Says("MirrorMaker 2 copies the delivered records, even those that it has copied from Kafka, in").
			About(replayed...))
	}
	if len(shifted) > 0 {
		notes = append(notes, note.After.Of("mirrormaker-offsets").About(shifted...).
			Asks("Before MirrorMaker 2 starts, translate its offsets, or it repeats or skips records. In its offsets "+
				"topic, replace each offset N by the translation of N+1, minus 1, for",
				"tidemark mirror translate "+p.Mirror+" TOPIC:PARTITION:OFFSET"))
	}
	return notes
}
