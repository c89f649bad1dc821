package groupsync

import (
	"context"
	"testing"

	"tidemark/internal/broker/coordinator"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/status"
	"tidemark/internal/protocol/source"
	"tidemark/internal/testkit/mirrortest"
)

// replicaNode has a replica of every partition.
type replicaNode struct{ *mirrortest.Node }

func (replicaNode) Partition(types.TopicID, int32) (host.Partition, bool) {
	return mirrortest.Unready{}, true
}

// laggingGroups is a coordinator whose local replica's high watermark is below every offset.
type laggingGroups struct{ host.Groups }

func (laggingGroups) SyncOffsets(
	_ context.Context, _ string, list []coordinator.OffsetAndMeta, ends coordinator.Ends,
) (coordinator.SyncResult, error) {
	if list[0].Offset > ends[list[0].TopicPartition] {
		return coordinator.SyncResult{Pending: list}, nil
	}
	return coordinator.SyncResult{Applied: list}, nil
}

// listingSource has no groups, and calls listed when it is asked for them.
type listingSource struct {
	host.Source
	listed func()
}

func (*listingSource) Config() *source.Config { return &source.Config{} }

func (s *listingSource) Groups(context.Context) ([]source.GroupListing, error) {
	s.listed()
	return nil, nil
}

func TestAFinalSyncDoesNotWaitForAFollowersHighWatermark(t *testing.T) {
	n, tp := replicaNode{mirrortest.NewNode(t, 1)}, types.TopicPartition{Topic: "t"}
	n.Put(t, meta.KeysOf(mirrortest.ClusterID).Name("t"), meta.NameRecord{ID: mirrortest.TopicID}.Encode())
	env, src := mirrortest.NewEnv(t, host.Options{Node: n, Groups: laggingGroups{}}), &listingSource{}
	g := New(mirrortest.NewLink(t, env, "m", src), peer.NewRouter(env))
	g.peers.Handle(peer.OpEnds, func(context.Context, peer.Request) ([]peer.Outcome, error) {
		return []peer.Outcome{{TopicPartition: tp, Plan: &status.PartitionPlan{LogEnd: 20}}}, nil
	})
	var res coordinator.SyncResult
	src.listed = func() {
		g.beginRound()
		res, _ = g.offer(t.Context(), "g", []coordinator.OffsetAndMeta{{TopicPartition: tp, Offset: 20}})
	}
	if _, err := g.sync(t.Context(), false); err != nil || len(res.Pending) != 1 {
		t.Errorf("a periodic round: %+v, %v", res, err)
	}
	if err := g.SyncFinal(t.Context(), false); err != nil || len(res.Applied) != 1 || len(res.Pending) != 0 {
		t.Errorf("the final round: %+v, %v", res, err)
	}
}
