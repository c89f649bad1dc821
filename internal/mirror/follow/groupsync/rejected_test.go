package groupsync

import (
	"context"
	"slices"
	"testing"

	"tidemark/internal/broker/coordinator"
	"tidemark/internal/core/group"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/testkit/mirrortest"
)

// recordingGroups is laggingGroups, and remembers the offsets that a failover writes.
type recordingGroups struct {
	laggingGroups
	written  []types.Offset
	awaiting []group.OffsetRecord
}

func (g *recordingGroups) Awaiting(context.Context) ([]group.OffsetRecord, error) {
	return g.awaiting, nil
}

func (*recordingGroups) ClampAt(context.Context, []coordinator.Cut, []coordinator.Office) ([]coordinator.Lowered, error) {
	return nil, nil
}

func (g *recordingGroups) SyncOffsetsWithin(_ context.Context, _ string, list []coordinator.OffsetAndMeta, _ map[types.TopicPartition]types.Offset) (coordinator.SyncResult, error) {
	for _, o := range list {
		g.written = append(g.written, o.Offset)
	}
	return coordinator.SyncResult{Applied: list}, nil
}

// A later failover can repeat an old promotion, which must not write what has become pending since.
func TestAPromotionWritesOnlyOffsetsThatWerePendingBeforeIt(t *testing.T) {
	const pendingIn = 20
	for promotedIn, want := range map[types.LeaderEpoch][]types.Offset{0: {5}, pendingIn - 1: nil, pendingIn + 1: {5}} {
		n, groups, tp := replicaNode{mirrortest.NewNode(t, 1)}, &recordingGroups{}, types.TopicPartition{Topic: "t"}
		n.Put(t, meta.KeysOf(mirrortest.ClusterID).Name("t"), meta.NameRecord{ID: mirrortest.TopicID}.Encode())
		fence := n.To(t, 0, meta.MirrorMirroring)
		fence.Record.LeaderEpoch = pendingIn
		n.Write(t, fence)
		env := mirrortest.NewEnv(t, host.Options{Node: n, Groups: groups})
		g := New(mirrortest.NewLink(t, env, "m", &listingSource{}), peer.NewRouter(env))
		if err := g.write(t.Context(), "g", groupOffsets{tp: {Offset: 7}}, 1); err != nil {
			t.Fatal(err)
		}
		h := handlers{env: env, syncerOf: func(string) *Syncer { return g }}
		err := h.groupsTakenHere(t.Context(), peer.Request{Mirror: "m", Cuts: []coordinator.Cut{{TopicPartition: tp, Offset: 5, OwnEpoch: promotedIn}}})
		if err != nil || !slices.Equal(groups.written, want) {
			t.Errorf("promoted in epoch %d: wrote %v, want %v: %v", promotedIn, groups.written, want, err)
		}
	}
}

func TestAPromotionAfterARestartWritesTheStoredWaitingOffsets(t *testing.T) {
	for end, want := range map[types.Offset]types.Offset{5: 5, 9: 7} {
		n, tp := mirrortest.NewNode(t, 1), types.TopicPartition{Topic: "t"}
		n.Put(t, meta.KeysOf(mirrortest.ClusterID).Name("t"), meta.NameRecord{ID: mirrortest.TopicID}.Encode())
		stored := group.OffsetRecord{Group: "g", TopicPartition: tp, Value: &group.Committed{Offset: 2, Awaited: 7}}
		groups := &recordingGroups{awaiting: []group.OffsetRecord{stored}}
		env := mirrortest.NewEnv(t, host.Options{Node: n, Groups: groups})
		g := New(mirrortest.NewLink(t, env, "m", &listingSource{}), peer.NewRouter(env))
		err := g.writeWaiting(t.Context(), []coordinator.Cut{{TopicPartition: tp, Offset: end, OwnEpoch: 9}})
		if err != nil || !slices.Equal(groups.written, []types.Offset{want}) {
			t.Errorf("promoted at %d: wrote %v, want %d: %v", end, groups.written, want, err)
		}
	}
}
