package readiness

import (
	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/mirror/mirrorconfig"
)

// ownTopicNotes reports the topics in a mirror's filter that were created here, before the mirror or by an earlier release.
func ownTopicNotes(image *meta.Image, mirror string) []verdict.Note {
	e, exists := image.Mirror(mirror)
	if !exists || e.Record.Want != meta.WantRunning || image.IsBetweenReturns(e.Record) {
		return nil
	}
	filter, err := mirrorconfig.NewFilter(e.Record)
	if err != nil {
		return nil
	}
	var own []string
	for t := range image.TopicsByName() {
		first, _ := image.Partition(t.ID, 0)
		if first != nil && first.Writable && first.Mirror == nil && t.Record.IsProduction() && filter.Topic(t.Record.Name) {
			own = append(own, t.Record.Name)
		}
	}
	if len(own) == 0 {
		return nil
	}
	return []verdict.Note{{Area: verdict.Producers, Level: verdict.Warn,
		Detail: "writable here although in the mirror's filter, so the source never gets their records: " + phrase.Names(own),
		Fix: "move their records and clients to the source and delete them here, " +
			"or exclude them with tidemark mirror alter " + mirror + " --exclude"}}
}
