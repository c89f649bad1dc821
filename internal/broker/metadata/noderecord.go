package metadata

import (
	"context"

	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
)

// RewriteNodeRecord rewrites this node's record if partitions or producer ids have changed since it
// was written. A rollback that loses those changes then also loses the record's new revision.
func (s *Session) RewriteNodeRecord(ctx context.Context) error {
	return s.Plan(ctx, func(image *meta.Image) ([]meta.Plan, error) {
		return control.RewriteNode(image, s.Me(), meta.Revision(s.view.replicationChanged.Load()))
	})
}
