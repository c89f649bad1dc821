package situation

import (
	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/mirror/status"
)

// AddCutoverCopies names the topics that a failover would take back to the cutover of a return or a restore.
func AddCutoverCopies(s *status.Situation, rec *meta.MirrorRecord) {
	var topics []string
	for _, c := range rec.CutoverCopies {
		if c.State == meta.CutoverHeld || c.State == meta.CutoverTakingBack {
			topics = append(topics, c.Plan.Name)
		}
	}
	if len(topics) == 0 {
		return
	}
	s.Causes = append(s.Causes, status.Cause{
		Level: verdict.Warn, Subject: "return", Fix: "tidemark mirror failover " + rec.Name + " --dry-run",
		Detail: "the mirror has not copied " + phrase.Names(topics) + " back from Kafka. A failover continues from the cutover, " +
			"whose records and group positions this cluster has kept",
	})
}
