package running

import (
	"context"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/note"
)

// Advance is what one call has achieved of a step that may need several.
type Advance struct {
	IsDone bool
	// Change, if set, must be stored. Unless the step is done, the next driver then calls it again.
	Change Change
	// Waiting says why the next call should follow only after a pause.
	Waiting error
}

// UndoCutover gives the groups their earlier offsets at Kafka where an unfinished cutover has committed others.
type UndoCutover func(ctx context.Context, earlier []meta.RestoredOffset, notes *note.List) error
