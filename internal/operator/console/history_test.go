package console

import (
	"context"

	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/restore"
	"tidemark/internal/mirror/status"
)

func (*fakeMirrors) Restores() *restore.Service {
	return restore.New(restore.Deps{Node: withoutMirrors{}, Peers: peer.NewRouter(nil)})
}

func (m *fakeMirrors) Rebuild(ctx context.Context, r status.RebuildRequest) (status.Rebuild, error) {
	return m.Restores().Rebuild(ctx, r)
}
