package console

import (
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/restore"
	"tidemark/internal/mirror/status"
)

func (*fakeMirrors) Restores() *restore.Service {
	return restore.New(restore.Deps{Node: withoutMirrors{}, Peers: peer.NewRouter(nil)})
}

var historySchemas = []any{
	status.HistoryTopic{},
	status.HistoryGap{},
	status.DestructiveChange{},
	status.RestoredCopy{},
	status.RestoreRequest{},
	status.Restore{},
	status.RestoredTopic{},
	status.RestoredPartition{},
	status.RestoredGroup{},
	status.PastOffset{},
	status.PurgeRequest{},
}
