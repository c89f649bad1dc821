package groupsync

import (
	"cmp"
	"context"
	"time"

	"tidemark/internal/core/group"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/status"
)

// handlers serve the operations that brokers request from this node's group coordinator.
type handlers struct {
	env      *host.Env
	syncerOf func(mirror string) *Syncer
}

// Register adds the group coordinator's operations to peers. syncerOf returns nil for a
// mirror that does not run on this node.
func Register(env *host.Env, peers *peer.Router, syncerOf func(mirror string) *Syncer) {
	h := &handlers{env: env, syncerOf: syncerOf}
	peers.Handle(partGroupsCut, withoutOutcomes(h.groupsCutHere))
	peers.Handle(partGroupsTaken, withoutOutcomes(h.groupsTakenHere))
	peers.Handle(partGroupsFinal, withoutOutcomes(h.finalSyncHere))
	peers.Handle(partGroupsCommitted, withoutOutcomes(h.committedSyncHere))
	peers.Handle(partGroupsUnwritten, h.unwrittenHere)
	peers.Handle(partGroupsRestore, h.restoreHere)
	peers.Handle(peer.OpPast, h.pastHere)
}

func withoutOutcomes(f func(context.Context, peer.Request) error) peer.Handler {
	return func(ctx context.Context, p peer.Request) ([]peer.Outcome, error) { return nil, f(ctx, p) }
}

// pastTries bounds the wait for coordinators that have just moved here: two seconds in all.
const pastTries = 13

// pastHere names the groups coordinated here that have read past cuts.
func (h *handlers) pastHere(ctx context.Context, p peer.Request) ([]peer.Outcome, error) {
	past, err := h.env.Groups.Past(ctx, p.Cuts)
	for n := 1; err != nil && n <= pastTries && host.Sleep(ctx, time.Duration(n)*20*time.Millisecond); n++ {
		past, err = h.env.Groups.Past(ctx, p.Cuts) // a coordinator may still be loading
	}
	list := make([]peer.Outcome, len(past))
	isShare := map[string]bool{}
	for i, l := range past {
		if _, known := isShare[l.Group]; !known {
			committed, failed := h.env.Groups.ListCommitted(ctx, l.Group)
			isShare[l.Group], err = len(committed) > 0 && committed[0].Metadata == group.ShareStart, cmp.Or(err, failed)
		}
		list[i] = peer.Outcome{TopicPartition: l.TopicPartition, Past: &status.GroupPast{Group: l.Group, Offset: l.From}, Share: isShare[l.Group]}
	}
	return list, err
}
