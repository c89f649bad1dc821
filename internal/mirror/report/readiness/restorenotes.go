package readiness

import (
	"fmt"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/mirror/follow/topicconfig"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/status"
)

// restoreNotes reports the topics that a restore at the source has left unfinished.
func restoreNotes(image *meta.Image, st *status.Status) (notes []verdict.Note) {
	e, ok := image.Mirror(st.Mirror)
	if !ok || e.Record.SourceRestore == nil || e.Record.SourceRestore.Active() || e.Record.Want == meta.WantStopped {
		return nil
	}
	finish := fmt.Sprintf("tidemark mirror restore %s --to-source --finish", st.Mirror)
	finish += mirrorconfig.AdminOption(mirrorconfig.IsSecured(e.Record))
	unfinished := writeback.Unfinished(e.Record.SourceRestore)
	reverted, keys := revertedSettings(image, unfinished)
	if len(reverted) > 0 {
		notes = append(notes, verdict.Note{Area: verdict.Settings, Level: verdict.Warn, Fix: finish,
			Detail: fmt.Sprintf("%s: somebody, perhaps a topic operator, has changed %s since a restore, "+
				"so the source may delete restored records",
				phrase.Names(reverted), phrase.Names(keys))})
	}
	waiting := slices.DeleteFunc(writeback.Waiting(unfinished), func(name string) bool { return slices.Contains(reverted, name) })
	if len(waiting) > 0 {
		notes = append(notes, verdict.Note{Area: verdict.Settings, Level: verdict.Warn, Fix: finish,
			Detail: phrase.Names(waiting) + ": retention or compaction has been off since a restore"})
	}
	return notes
}

// revertedSettings returns the restored topics that no longer have the restore's settings at the source, and those keys.
func revertedSettings(image *meta.Image, unfinished []meta.UnfinishedTopic) (topics, keys []string) {
	for _, t := range unfinished {
		local, mirrored := image.Topic(t.KafkaID)
		if !mirrored || local.Record.Original == nil {
			continue
		}
		for _, s := range t.Settings {
			if !writeback.IsStale(s) && !writeback.SameValue(topicconfig.AtSource(local.Record, s.Key), s.Before) {
				topics, keys = append(topics, t.Name), append(keys, s.Key)
			}
		}
	}
	return topics, keys
}
