package restore

import (
	"context"

	"tidemark/internal/core/types"
	"tidemark/internal/mirror/follow/keptcopies"
	"tidemark/internal/storage/setaside"
)

// DeletedSince returns the set-aside copies of some topics that the source has deleted since a time, oldest first.
// The error names what may be missing.
func (s *Service) DeletedSince(
	ctx context.Context, mirror string, topics []string, since types.Millis,
) ([]*keptcopies.Copy, error) {
	return s.d.SetAside.List(ctx, mirror, setaside.Filter{Topics: topics, Since: since})
}
