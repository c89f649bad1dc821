package driving

import (
	"context"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/note"
)

// advance is what one call has achieved of a step that may need several.
type advance struct {
	IsDone bool
	// Change, if set, must be stored. Unless the step is done, the next driver then calls it again.
	Change change
	// Waiting says why the next call should follow only after a pause.
	Waiting error
}

// undoCutover gives the groups their earlier offsets at Kafka where an unfinished cutover has committed others.
type undoCutover func(ctx context.Context, earlier []meta.RestoredOffset, notes *note.List) error
