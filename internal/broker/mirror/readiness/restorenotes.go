package readiness

import (
	"fmt"
	"slices"

	"tidemark/internal/broker/mirror/mirrorconfig"
	"tidemark/internal/broker/mirror/status"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/verdict"
	"tidemark/internal/core/writeback"
)

// restoreNotes reports the topics that a restore at the source has left unfinished, or that have
// got its temporary limit back.
func restoreNotes(image *meta.Image, st *status.Status) (notes []verdict.Note) {
	e, ok := image.Mirror(st.Mirror)
	if !ok || e.Record.SourceRestore == nil || e.Record.SourceRestore.Active() || e.Record.Want == meta.WantStopped {
		return nil
	}
	var frozen []string
	for _, p := range st.Partitions {
		t, here := image.TopicByName(p.Topic)
		if here && p.Partition == 0 && t.Record.Configs[writeback.MaxBytes] == writeback.FrozenBytes {
			frozen = append(frozen, p.Topic)
		}
	}
	finish := fmt.Sprintf("tidemark mirror restore %s --to-source --finish", st.Mirror)
	finish += mirrorconfig.AdminOption(mirrorconfig.IsSecured(e.Record))
	if len(frozen) > 0 {
		fix := finish
		for _, name := range frozen {
			fix += " --topic=" + name
		}
		notes = append(notes, verdict.Note{Area: verdict.Producers, Level: verdict.Fail, Fix: fix,
			Detail: verdict.Names(frozen) + ": the source rejects every write, because a restore's temporary max.message.bytes is in force"})
	}
	unfinished := writeback.Unfinished(e.Record.SourceRestore)
	atRisk := slices.DeleteFunc(writeback.AtRisk(unfinished), func(name string) bool { return slices.Contains(frozen, name) })
	if len(atRisk) > 0 {
		notes = append(notes, verdict.Note{Area: verdict.Settings, Level: verdict.Warn, Fix: finish,
			Detail: verdict.Names(atRisk) + ": Kafka's next restart may bring back settings of the topics that a restore replaced, and reject every write"})
	}
	if waiting := writeback.Waiting(unfinished); len(waiting) > 0 {
		notes = append(notes, verdict.Note{Area: verdict.Settings, Level: verdict.Warn, Fix: finish,
			Detail: verdict.Names(waiting) + ": retention or compaction has been off since a restore"})
	}
	return notes
}
