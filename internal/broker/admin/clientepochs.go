package admin

import (
	"context"

	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

// PassClientEpoch raises a promoted partition's leader epoch above one that a client has from the source.
func (t *Topics) PassClientEpoch(ctx context.Context, id meta.PartitionID, known types.LeaderEpoch) {
	// The client repeats its request, which makes another attempt.
	_ = t.session.Plan(ctx, func(image *meta.Image) ([]meta.Plan, error) {
		return control.PassClientEpoch(image, id, known, t.session.Me()), nil
	})
}
