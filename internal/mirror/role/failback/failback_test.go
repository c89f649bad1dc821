package failback

import (
	"context"
	"testing"

	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/timeline"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/storage/log"
	"tidemark/internal/testkit/mirrortest"
)

// loggedOwned is a partition with a log, which its leader holds.
type loggedOwned struct {
	mirrortest.StartedOwned
	log *log.Log
	rev meta.Revision
}

func (o loggedOwned) Log() *log.Log { return o.log }

func (o loggedOwned) Record() (*meta.PartitionRecord, meta.Revision) { return o.Rec, o.rev }

// loggedPart is it as its node has it.
type loggedPart struct {
	host.Partition
	owned loggedOwned
}

func (loggedPart) Name() types.TopicPartition { return types.TopicPartition{Topic: "t"} }

func (p loggedPart) Do(_ context.Context, f func(host.Owned) error) error { return f(p.owned) }

// TestAStartWhoseSourceIsAwayGoesBack: what a crash left closed between fence and adoption
// waits for its source for a while, and then takes clients' writes again (R25). It stayed
// closed as long as the source was away.
func TestAStartWhoseSourceIsAwayGoesBack(t *testing.T) {
	n := mirrortest.NewNode(t, 1)
	n.Put(t, meta.KeysOf(mirrortest.ClusterID).Mirror("m"), meta.MirrorRecord{Name: "m", Want: meta.WantRunning, StartID: "s", Bootstrap: []string{"h:1"}}.Encode())
	closed := n.To(t, 0, meta.MirrorStarting)
	closed.Record.Timelines, closed.Record.LeaderEpoch = timeline.FreshRoot("x"), 1
	if got := n.Write(t, closed); !got[0] {
		t.Fatal("not closed")
	}
	ctx, m := t.Context(), newTestFailback(t, host.Options{Node: n})
	rec, rev := n.Image().Partition(mirrortest.TopicID, 0)
	l := host.LedPartition{ID: meta.PartitionID{Topic: mirrortest.TopicID}, Partition: loggedPart{owned: loggedOwned{mirrortest.StartedOwned{Rec: rec, Leads: true}, mirrortest.LogOf(t), rev}}}
	p := peer.Request{Mirror: "m", StartID: "s", Heard: true}
	if err := m.finishOne(ctx, l, p, false); err == nil || n.State(0) != meta.MirrorStarting {
		t.Errorf("at first: %s, %v", n.State(0), err)
	}
	if err := m.finishOne(ctx, l, p, true); err != nil {
		t.Fatal(err)
	}
	after, _ := n.Image().Partition(mirrortest.TopicID, 0)
	if reason, _ := core.ReasonOf(after.Mirror.Reason); !after.Writable || reason != core.SourceUnreachable {
		t.Errorf("at last: %+v, %+v", after, after.Mirror)
	}
}

// TestAPanicIsOnePartitions: what one partition's record or its source's answer leads to is its
// own: the others of a start are decided, and the node lives.
func TestAPanicIsOnePartitions(t *testing.T) {
	n := mirrortest.NewNode(t, 2)
	ctx, m := t.Context(), newTestFailback(t, host.Options{Node: n})
	list := []host.LedPartition{{ID: meta.PartitionID{Topic: mirrortest.TopicID}}, {ID: meta.PartitionID{Topic: mirrortest.TopicID, Number: 1}}}
	out := make([]peer.Outcome, 2)
	changes, err := m.settle(ctx, list, out, func(l host.LedPartition) (peer.Outcome, *host.Awaited) {
		if l.ID.Number == 0 {
			panic("I-0: broken")
		}
		return peer.Outcome{}, n.Paused(t, 1)
	})
	if err != nil || changes[0] != nil || !changes[1].Applied || out[0].Reason != peer.InvariantBroken || out[1].Reason != "" {
		t.Errorf("%v: %+v", err, out)
	}
}

// TestAFailbackTellsWhatNobodyLed: such a partition isn't begun, and nobody said so: clients
// went on writing to it once it was led again.
func TestAFailbackTellsWhatNobodyLed(t *testing.T) {
	n := mirrortest.NewNode(t, 3)
	keys := meta.KeysOf(mirrortest.ClusterID)
	n.Put(t, keys.Name("t"), meta.NameRecord{ID: mirrortest.TopicID}.Encode())
	n.Put(t, keys.Mirror("m"), meta.MirrorRecord{Name: "m", Want: meta.WantRunning, StartID: "s", Bootstrap: []string{"h:1"}}.Encode())
	rec, rev := n.Image().Partition(mirrortest.TopicID, 2)
	own := rec.Clone()
	own.Writable, own.LeaderEpoch, own.Timelines, own.Mirror = true, 1, timeline.FreshRoot("x"), nil
	if got := n.Write(t, host.NewAwaited(meta.PartitionID{Topic: mirrortest.TopicID, Number: 2}, rev, own)); !got[0] {
		t.Fatal("not written")
	}
	m := newTestFailback(t, host.Options{Node: n})
	begun := peer.Outcome{TopicPartition: types.TopicPartition{Topic: "t"}}
	if left := m.unstarted("m", []peer.Outcome{begun}, nil); len(left) != 1 || left[0].Partition != 2 {
		t.Errorf("left out: %v", left)
	}
	if left := m.unstarted("m", nil, nil); len(left) != 0 {
		t.Errorf("of topics that the mirror doesn't fit: %v", left)
	}
}
