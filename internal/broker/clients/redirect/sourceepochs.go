package redirect

import (
	"context"

	"tidemark/internal/broker/clients"
	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/wire"
)

// PassEpoch is told the leader epoch in a request that has failed. If an application has that from the source, and it is
// above the promoted partition's, the application would never accept a leader here.
func (s *Service) PassEpoch(ctx context.Context, req *wire.Request, id meta.PartitionID, known types.LeaderEpoch) {
	if c := clients.Of(req); c != nil && !c.IsTidemark() && control.IsUnseenSourceEpoch(s.Image(), id, known) {
		s.PassClientEpoch(ctx, id, known)
	}
}
