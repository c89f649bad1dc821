package mirrorconfig

import (
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
)

// FenceOnPrimary describes a fence that still covers topics which a mirror copies from its source again, as after a
// rollback, and returns the command that removes it. Both are empty if there is no such fence.
func FenceOnPrimary(image *meta.Image, mirror string) (problem, command string) {
	e, exists := image.Mirror(mirror)
	if !exists || e.Record.Want == meta.WantStopped || e.Record.SourceFence == nil || !e.Record.SourceFence.Kept {
		return "", ""
	}
	topics := slices.DeleteFunc(e.Record.SourceFence.Topics(), func(name string) bool {
		t, exists := image.TopicByName(name)
		if !exists {
			return true
		}
		first, _ := image.Partition(t.ID, 0)
		return first == nil || !first.IsMirror() || first.Mirror.Name != mirror
	})
	if len(topics) == 0 {
		return "", ""
	}
	return "the source is the primary again, but the fence still rejects writes to " + phrase.Names(topics),
		"tidemark mirror unfence " + mirror + AdminOption(IsSecured(e.Record))
}
