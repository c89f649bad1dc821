package failover

import (
	"errors"
	"strings"
	"testing"

	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/timeline"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/testkit/mirrortest"
)

// TestAFailoverTakesAStartBack: a start that a crash left between its fence and its
// adoption is ended by the mirror's failover, by whoever leads the partition.
func TestAFailoverTakesAStartBack(t *testing.T) {
	r := newTestFailover(t, host.Options{Node: mirrortest.NewNode(t, 1)}).promoterOf("m")
	rec := &meta.PartitionRecord{LeaderEpoch: 4, Mirror: &meta.MirrorState{Name: "m", StartID: "s", State: meta.MirrorStarting}}
	p := promoting{id: meta.PartitionID{Topic: mirrortest.TopicID}, tp: types.TopicPartition{Topic: "t"}, part: mirrortest.StartedPart{Owned: mirrortest.StartedOwned{Rec: rec, Leads: true}}}
	c, err := r.preparePromotion(t.Context(), &p, nil)
	if err != nil || c == nil {
		t.Fatalf("%v, %v", c, err)
	}
	if next := c.Record; !next.Writable || next.LeaderEpoch != 5 || len(next.Promotions) > 0 || c.From != 7 {
		t.Errorf("the record becomes %+v, from revision %d", next, c.From)
	}
}

// TestAFailoverLeavesAnotherMirrorsPartition: between the moment when a failover lists
// its partitions and their promotion, a failback may have given one to another mirror.
func TestAFailoverLeavesAnotherMirrorsPartition(t *testing.T) {
	r := newTestFailover(t, host.Options{Node: mirrortest.NewNode(t, 1)}).promoterOf("m")
	for _, state := range []string{meta.MirrorStarting, meta.MirrorMirroring} {
		rec := &meta.PartitionRecord{LeaderEpoch: 4, Mirror: &meta.MirrorState{Name: "another", StartID: "s", State: state}}
		p := promoting{id: meta.PartitionID{Topic: mirrortest.TopicID}, part: mirrortest.StartedPart{Owned: mirrortest.StartedOwned{Rec: rec, Leads: true}}}
		if c, err := r.preparePromotion(t.Context(), &p, nil); c != nil || err != nil {
			t.Errorf("%s of another mirror: %v, %v", state, c, err)
		}
	}
}

// TestAFailoverAsksAgainWhoDidNotAnswer: a broker that has just died is still registered.
// The failover of what it led ended at once, as an error, and nobody waited for the next leader.
func TestAFailoverAsksAgainWhoDidNotAnswer(t *testing.T) {
	n := &mirrortest.FarNode{Node: mirrortest.NewNode(t, 1)}
	keys := meta.KeysOf(mirrortest.ClusterID)
	n.Put(t, keys.Broker(2), meta.BrokerRecord{ID: 2, DirectoryID: "e", Incarnation: "j"}.Encode())
	epoch, _ := n.Image().BrokerEpoch(2)
	n.Put(t, keys.Name("t"), meta.NameRecord{ID: mirrortest.TopicID}.Encode())
	n.Put(t, keys.Mirror("m"), meta.MirrorRecord{Name: "m", Want: meta.WantRunning, StartID: "s", Bootstrap: []string{"h:1"}}.Encode())
	rec := meta.PartitionRecord{
		Replicas: []types.BrokerID{2}, ISR: []meta.ISRMember{{ID: 2, BrokerEpoch: epoch}}, Leader: 2, LeaderBrokerEpoch: epoch, MinISR: 1, Mirror: core.NewMirrored("m", "s"),
	}
	if _, err := n.Apply(meta.Plan{Why: "led elsewhere", Then: []meta.Op{meta.Put(keys.Partition(mirrortest.TopicID, 0), rec.Encode())}}); err != nil {
		t.Fatal(err)
	}
	n.Answer = func(asked int) error {
		if asked < 3 {
			return errors.New("connection refused")
		}
		next := rec.Clone()
		next.Writable, next.LeaderEpoch, next.Timelines = true, 1, timeline.FreshRoot("x")
		next.Mirror.State = meta.MirrorStopped
		_, err := n.Apply(meta.Plan{Why: "promote", Then: []meta.Op{meta.Put(keys.Partition(mirrortest.TopicID, 0), next.Encode())}})
		return err
	}
	m := newTestFailover(t, host.Options{Node: n})
	faults, err := m.promoteEverywhere(t.Context(), peer.Request{Mirror: "m", Topics: []string{"t"}, StartID: "s"})
	if err != nil || len(faults) > 0 || n.Asked != 3 {
		t.Errorf("asked %d times: %v, %v", n.Asked, faults, err)
	}
	tp := types.TopicPartition{Topic: "t"}
	for topics, want := range map[string]string{"": "continues automatically", "t": "run the command again"} {
		p := peer.Request{Mirror: "m"}
		if topics != "" {
			p.Topics = []string{topics}
		}
		if got := m.unpromotedWhy(tp, p, errors.New("no route")); !strings.Contains(got, want) || !strings.Contains(got, "broker 2") || !strings.Contains(got, "no route") {
			t.Errorf("of %q: %s", topics, got)
		}
	}
}
