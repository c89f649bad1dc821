package groupsync

import (
	"context"
	"errors"
	"slices"
	"testing"

	"tidemark/internal/broker/coordinator"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/status"
	"tidemark/internal/testkit/mirrortest"
)

// usedGroups is laggingGroups, except that the group "used" has members and has committed offset 10.
type usedGroups struct{ laggingGroups }

func (g usedGroups) SyncOffsets(
	ctx context.Context, name string, list []coordinator.OffsetAndMeta, ends coordinator.Ends,
) (coordinator.SyncResult, error) {
	if name == "used" {
		return coordinator.SyncResult{HasMembers: true}, nil
	}
	return g.laggingGroups.SyncOffsets(ctx, name, list, ends)
}

func (usedGroups) ListCommitted(_ context.Context, name string) ([]coordinator.OffsetAndMeta, error) {
	if name == "used" {
		return []coordinator.OffsetAndMeta{{TopicPartition: types.TopicPartition{Topic: "t"}, Offset: 10}}, nil
	}
	return nil, nil
}

// syncerWithLeader returns a syncer for partition t-0, whose leader is elsewhere and reports its end through end.
func syncerWithLeader(t *testing.T, end func() (types.Offset, error)) *Syncer {
	n := mirrortest.NewNode(t, 1)
	n.Put(t, meta.KeysOf(mirrortest.ClusterID).Name("t"), meta.NameRecord{ID: mirrortest.TopicID}.Encode())
	n.PutOffsetsTopic(t, 1)
	env := mirrortest.NewEnv(t, host.Options{Node: n, Groups: usedGroups{}})
	g := New(mirrortest.NewLink(t, env, "m", &listingSource{}), peer.NewRouter(env))
	g.peers.Handle(partGroupsUnwritten, (&handlers{syncerOf: func(string) *Syncer { return g }}).unwrittenHere)
	g.peers.Handle(peer.OpEnds, func(context.Context, peer.Request) ([]peer.Outcome, error) {
		offset, err := end()
		if err != nil {
			return nil, err
		}
		return []peer.Outcome{{TopicPartition: types.TopicPartition{Topic: "t"}, Plan: &status.PartitionPlan{LogEnd: offset}}}, nil
	})
	return g
}

func TestOffsetsThatTheLastSyncDidNotWriteAreFound(t *testing.T) {
	tp := types.TopicPartition{Topic: "t"}
	for name, c := range map[string]struct {
		group     string
		offset    types.Offset
		leaderErr error
		fails     bool
		inUse     []string
	}{
		"written":                          {group: "g", offset: 20},
		"the leader does not respond":      {group: "g", offset: 20, leaderErr: errors.New("timeout"), fails: true},
		"beyond the source's end":          {group: "g", offset: 21},
		"members with another offset":      {group: "used", offset: 20, inUse: []string{"used"}},
		"members with the source's offset": {group: "used", offset: 10},
	} {
		t.Run(name, func(t *testing.T) {
			g := syncerWithLeader(t, func() (types.Offset, error) { return 20, c.leaderErr })
			g.beginRound()
			if err := g.write(t.Context(), c.group, groupOffsets{tp: {Offset: c.offset}}, 1); err != nil {
				t.Fatal(err)
			}
			inUse, err := g.CheckFinal(t.Context(), map[types.TopicPartition]types.Offset{tp: 20})
			if (err != nil) != c.fails || !slices.Equal(inUse, c.inUse) {
				t.Errorf("groups in use %v, error %v", inUse, err)
			}
		})
	}
}

// A periodic round's request is still in flight when a switchover's last round begins.
func TestEndsFromAnEarlierRoundAreNotReused(t *testing.T) {
	var g *Syncer
	requests := 0
	g = syncerWithLeader(t, func() (types.Offset, error) {
		if requests++; requests == 1 {
			g.beginRound()
			return 10, nil
		}
		return 20, nil
	})
	offsets := []coordinator.OffsetAndMeta{{TopicPartition: types.TopicPartition{Topic: "t"}, Offset: 20}}
	g.beginRound()
	if res, err := g.offer(t.Context(), "g", offsets); err != nil || len(res.Pending) != 1 {
		t.Fatalf("the earlier round: %+v, %v", res, err)
	}
	if res, err := g.offer(t.Context(), "g", offsets); err != nil || len(res.Applied) != 1 {
		t.Errorf("the later round: %+v, %v", res, err)
	}
}
