package failover

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"

	"tidemark/internal/broker/coordinator"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/timeline"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/follow/groupsync"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/status"
	"tidemark/internal/testkit/mirrortest"
)

// loadingGroups is a coordinator that rejects its first requests.
type loadingGroups struct {
	host.Groups
	rejections int
	cuts       []coordinator.Cut
}

func (g *loadingGroups) ClampAt(
	_ context.Context, cuts []coordinator.Cut, _ []coordinator.Office,
) ([]coordinator.Lowered, error) {
	if g.rejections > 0 {
		g.rejections--
		return nil, errors.New("still loading")
	}
	g.cuts = append(g.cuts, cuts...)
	return nil, nil
}

type servingNode struct{ *mirrortest.Node }

func (servingNode) Partition(types.TopicID, int32) (host.Partition, bool) {
	return servingPartition{}, true
}

type servingPartition struct{ mirrortest.StartedPart }

func (servingPartition) LeaderEpoch() (types.LeaderEpoch, error) { return 1, nil }

func promoterWith(t *testing.T, n host.Node, groups host.Groups) *Promoter {
	svc := newTestFailover(t, host.Options{Node: n, Groups: groups})
	groupsync.Register(svc.env, svc.peers, func(string) *groupsync.Syncer { return nil })
	pr := svc.promoterOf("m")
	pr.link.SetRecord(&meta.MirrorRecord{Name: "m", Want: meta.WantStopped, StartID: "s"})
	return pr
}

// nodeAtPoint leads t-0, which a consistent failover is about to promote at offset 3.
func nodeAtPoint(t *testing.T) *mirrortest.Node {
	n, keys := mirrortest.NewNode(t, 1), meta.KeysOf(mirrortest.ClusterID)
	n.PutOffsetsTopic(t, 1)
	cut := &meta.ConsistentCut{ID: "c", StartID: "s", Offsets: map[string][]types.Offset{mirrortest.TopicID.String(): {3}}}
	n.Put(t, keys.Name("t"), meta.NameRecord{ID: mirrortest.TopicID}.Encode())
	n.Put(t, keys.Mirror("m"), meta.MirrorRecord{Name: "m", Want: meta.WantStopped, StartID: "s", Cut: cut}.Encode())
	return n
}

func promotedNode(t *testing.T) servingNode {
	n := nodeAtPoint(t)
	old, _ := n.Image().Partition(mirrortest.TopicID, 0)
	rec := old.Clone()
	rec.Writable, rec.LeaderEpoch, rec.Timelines, rec.Mirror.State = true, 1, timeline.FreshRoot("x"), meta.MirrorStopped
	rec.Promotions = []meta.PromotionRecord{{LogEnd: 3, PromotedEpoch: 1, At: 1}}
	put := meta.Put(meta.KeysOf(mirrortest.ClusterID).Partition(mirrortest.TopicID, 0), rec.Encode())
	if _, err := n.Apply(meta.Plan{Why: "promote", Then: []meta.Op{put}}); err != nil {
		t.Fatal(err)
	}
	return servingNode{n}
}

func TestOffsetsReachThePointBeforeThePromotion(t *testing.T) {
	n, groups := &mirrortest.LeadingNode{Node: nodeAtPoint(t)}, &loadingGroups{rejections: 1}
	pr := promoterWith(t, n, groups)
	if _, err := pr.promote(t.Context(), nil, "s", ""); err == nil || n.Tries > 0 {
		t.Fatalf("%d promotions were tried while the coordinator was loading: %v", n.Tries, err)
	}
	_, err := pr.promote(t.Context(), nil, "s", "")
	if err != nil || n.Tries == 0 || len(groups.cuts) != 1 || groups.cuts[0].Offset != 3 {
		t.Fatalf("%d promotions were tried after lowering to %v: %v", n.Tries, groups.cuts, err)
	}
}

func TestALateRequestDoesNotLowerOffsetsOfAPromotedPartition(t *testing.T) {
	groups := &loadingGroups{}
	cuts := []coordinator.Cut{{TopicPartition: types.TopicPartition{Topic: "t"}, Offset: 3}}
	err := promoterWith(t, promotedNode(t), groups).groups.LowerToPoint(t.Context(), "c", cuts)
	if err != nil || len(groups.cuts) > 0 {
		t.Fatalf("lowered to %v: %v", groups.cuts, err)
	}
}

func TestAFailoverOutlastsASlowCoordinator(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		groups := &loadingGroups{rejections: 35}
		pr := promoterWith(t, promotedNode(t), groups)
		faults, err := pr.promote(t.Context(), nil, "s", "")
		if err != nil || !strings.Contains(faults[types.TopicPartition{Topic: "t"}], "still loading") {
			t.Errorf("the failure is not reported: %v, %v", faults, err)
		}
		writable := []status.PartitionStatus{{Topic: "t", Promotion: &status.Promotion{}}}
		if notes := unfinishedFindings(writable, faults); !note.Has(notes, "unfinished") {
			t.Errorf("the operator is not told: %v", notes)
		}
		pr.FinishFailover(t.Context())
		if len(groups.cuts) != 1 {
			t.Errorf("offsets were adjusted to %v", groups.cuts)
		}
	})
}

func TestNoPointIsChosenWhileGroupsHaveNoCoordinator(t *testing.T) {
	n, keys, id := mirrortest.NewNode(t, 1), meta.KeysOf(mirrortest.ClusterID), types.TopicID{8}
	n.Put(t, keys.Topic(id), meta.TopicRecord{ID: id, Name: coordinator.OffsetsTopic, Partitions: 1}.Encode())
	n.Put(t, keys.Name(coordinator.OffsetsTopic), meta.NameRecord{ID: id}.Encode())
	n.Put(t, keys.Partition(id, 0), meta.PartitionRecord{
		Replicas: []types.BrokerID{2}, Leader: types.NoBroker, LeaderBrokerEpoch: types.NoBrokerEpoch,
		MinISR: 1, Writable: true, Timelines: timeline.FreshRoot("x"),
	}.Encode())
	_, err := newTestFailover(t, host.Options{Node: n}).findCut(t.Context(), "m", nil)
	if !errors.As(err, new(electionPending)) || !strings.Contains(err.Error(), "__consumer_offsets-0") {
		t.Fatal(err)
	}
}
