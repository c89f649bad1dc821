package readiness

import (
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/mirror/mirrorconfig"
)

// fenceNotes reports a fence that a rollback has left at the source.
func fenceNotes(image *meta.Image, mirror string) []verdict.Note {
	problem, command := mirrorconfig.FenceOnPrimary(image, mirror)
	if problem == "" {
		return nil
	}
	return []verdict.Note{{Area: verdict.Producers, Level: verdict.Fail, Detail: problem, Fix: command}}
}
