package console

import (
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/restore"
)

func (*fakeMirrors) Restores() *restore.Service {
	return restore.New(restore.Deps{Node: withoutMirrors{}, Peers: peer.NewRouter(nil)})
}
