package failback

import (
	"slices"
	"strconv"
	"testing"

	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/timeline"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/testkit/mirrortest"
)

// TestAStartThatHasEnded: nothing begins to follow a start that was ordered to end, of
// which a cut may have been found without it; what this node hasn't heard of yet, or is
// about another start, ends nothing (I-260). Where it had heard of the start, another one is later.
func TestAStartThatHasEnded(t *testing.T) {
	f := func(rules host.Rules, heard bool, want, present, start string, ended bool) {
		t.Helper()
		n := mirrortest.NewNode(t, 1)
		m := newTestFailback(t, host.Options{Node: n, Rules: rules})
		n.Put(t, meta.KeysOf(mirrortest.ClusterID).Mirror("m"), meta.MirrorRecord{Name: "m", Want: want, StartID: present, Bootstrap: []string{"h:1"}}.Encode())
		holds, why := m.standing(peer.Request{Mirror: "m", StartID: start, Heard: heard}, host.LedPartition{}, nil)
		if (why != nil) != ended || ended == (len(holds) > 0) && !rules.MadeUnasked {
			t.Errorf("%s in start %q, asked for %q, heard of %t: %v, %v", want, present, start, heard, holds, why)
		}
	}
	f(host.Rules{}, true, meta.WantRunning, "s2", "s2", false)
	f(host.Rules{}, true, meta.WantPaused, "s2", "s2", false)
	f(host.Rules{}, false, meta.WantStopped, "s1", "s2", false)
	f(host.Rules{}, true, meta.WantRunning, "s3", "s2", true)
	f(host.Rules{}, false, meta.WantStopped, "s2", "", false)
	f(host.Rules{}, true, meta.WantStopped, "s2", "s2", true)
	f(host.Rules{MadeUnasked: true}, true, meta.WantStopped, "s2", "s2", false)
	m := newTestFailback(t, host.Options{Node: mirrortest.NewNode(t, 1)})
	if holds, ended := m.standing(peer.Request{Mirror: "m", StartID: "s2"}, host.LedPartition{}, nil); ended != nil || len(holds) != 1 {
		t.Error("a mirror that isn't there yet has ended")
	}
	if _, ended := m.standing(peer.Request{Mirror: "m", StartID: "s2", Heard: true}, host.LedPartition{}, nil); ended == nil {
		t.Error("a mirror that was deleted has not ended")
	}
}

// TestAnAdoptionBesideAFailover: whoever hasn't heard that the mirror was failed over
// adopts nothing all the same, and takes no other partition's change along.
func TestAnAdoptionBesideAFailover(t *testing.T) {
	for _, isOrdered := range []bool{false, true} {
		n := mirrortest.NewNode(t, 2)
		key := meta.KeysOf(mirrortest.ClusterID).Mirror("m")
		running := meta.MirrorRecord{Name: "m", Want: meta.WantRunning, StartID: "s2", Bootstrap: []string{"h:1"}}
		n.Put(t, key, running.Encode())
		m := newTestFailback(t, host.Options{Node: n})
		holds, ended := m.standing(peer.Request{Mirror: "m", StartID: "s2", Heard: true}, host.LedPartition{}, nil)
		if ended != nil {
			t.Fatal("ended")
		}
		adoption := n.Paused(t, 0)
		adoption.Beside = holds
		if isOrdered {
			running.Want = meta.WantStopped
			if _, err := n.Apply(meta.Plan{Why: "fail over", Then: []meta.Op{meta.Put(key, running.Encode())}}); err != nil {
				t.Fatal(err)
			}
		}
		if got := n.Write(t, adoption, n.Paused(t, 1)); got[0] == isOrdered || !got[1] {
			t.Errorf("failed over %t: applied %v", isOrdered, got)
		}
	}
}

// TestAnAdoptionIsDecidedAnew: the mirror's record may be written while a start is under
// way, as at the first connect to its source. The start isn't refused for that, nor told
// twice; it is where others write each time.
func TestAnAdoptionIsDecidedAnew(t *testing.T) {
	for _, races := range []int{0, 1, host.CommitTries - 1, host.CommitTries} {
		n := mirrortest.NewNode(t, 2)
		key := meta.KeysOf(mirrortest.ClusterID).Mirror("m")
		rec := meta.MirrorRecord{Name: "m", Want: meta.WantRunning, StartID: "s2", Bootstrap: []string{"h:1"}}
		n.Put(t, key, rec.Encode())
		ctx, m := t.Context(), newTestFailback(t, host.Options{Node: n})
		left := races
		n.Refuse = func(p meta.Plan) error {
			if left > 0 && len(p.If) > 0 && slices.ContainsFunc(p.If, func(c meta.Compare) bool { return c.Key == key }) {
				left--
				rec.SourceClusterID = strconv.Itoa(left)
				_, err := n.Apply(meta.Plan{Why: "the first connect", Then: []meta.Op{meta.Put(key, rec.Encode())}})
				return err
			}
			return nil
		}
		told, decided := 0, 0
		list := []host.LedPartition{{ID: meta.PartitionID{Topic: mirrortest.TopicID}}, {ID: meta.PartitionID{Topic: mirrortest.TopicID, Number: 1}}}
		out := []peer.Outcome{{}, {Reason: core.PlanRequired}}
		changes, err := m.settle(ctx, list, out, func(l host.LedPartition) (peer.Outcome, *host.Awaited) {
			decided++
			adoption := n.Paused(t, l.ID.Number)
			adoption.Beside, _ = m.standing(peer.Request{Mirror: "m", StartID: "s2", Heard: true}, host.LedPartition{}, nil)
			adoption.Tell = func() { told++ }
			return peer.Outcome{}, adoption
		})
		m.env.Close()
		isLate := races == host.CommitTries
		if err != nil || changes[0] == nil || changes[1] != nil || decided != min(races+1, host.CommitTries) || out[1].Reason != core.PlanRequired {
			t.Errorf("%d races: %v; decided %d times, %+v", races, err, decided, out)
		}
		if (out[0].Reason == core.StaleRequest) != isLate || (told == 1) == isLate || changes[0].Applied == isLate {
			t.Errorf("%d races: told %d times, applied %v, %+v", races, told, changes[0].Applied, out)
		}
	}
}

// TestACutIsForOneBegin: a topic may be failed over, failed back and failed over again in one
// start of its mirror. The second consistent failover found the cut of the first, as one
// that was still under way, and took what had been copied since (I-312).
func TestACutIsForOneBegin(t *testing.T) {
	m := newTestFailback(t, mirrortest.WithCut(t, 2, meta.WantRunning, mirrortest.CutAt(3, 4)))
	n := m.env.Node.(*mirrortest.Node)
	promoted := func(partition int32) {
		t.Helper()
		rec, rev := n.Image().Partition(mirrortest.TopicID, partition)
		next := rec.Clone()
		next.Writable, next.LeaderEpoch, next.Timelines = true, next.LeaderEpoch+1, timeline.FreshRoot("x")
		next.Mirror.State = meta.MirrorStopped
		if got := n.Write(t, host.NewAwaited(meta.PartitionID{Topic: mirrortest.TopicID, Number: partition}, rev, next)); !got[0] {
			t.Fatal("not promoted")
		}
	}
	promoted(0)
	here := peer.Request{Mirror: "m", StartID: "s", Heard: true}
	rec, _ := n.Image().Partition(mirrortest.TopicID, 0)
	if _, ended := m.standing(here, host.LedPartition{ID: meta.PartitionID{Topic: mirrortest.TopicID}}, rec); ended == nil {
		t.Error("a partition begins to follow the start while it is in its cut")
	}
	if _, err := m.orderStart(t.Context(), "m"); err != nil {
		t.Fatal(err)
	}
	e, _ := n.Image().Mirror("m")
	if cut := e.Record.Cut; cut == nil || cut.ID != "c" || !slices.Equal(cut.Offsets[mirrortest.TopicID.String()], []types.Offset{-1, 4}) {
		t.Errorf("with one partition promoted and one left the cut is %+v", cut)
	}
	if _, ended := m.standing(here, host.LedPartition{ID: meta.PartitionID{Topic: mirrortest.TopicID}}, rec); ended != nil {
		t.Error(ended)
	}
	promoted(1)
	if _, err := m.orderStart(t.Context(), "m"); err != nil {
		t.Fatal(err)
	}
	if e, _ = n.Image().Mirror("m"); e.Record.Cut != nil {
		t.Errorf("carried out, the cut is %+v", e.Record.Cut)
	}
}

func TestFailbackAddsNothingDuringSwitchover(t *testing.T) {
	n := mirrortest.NewNode(t, 1)
	m := newTestFailback(t, host.Options{Node: n})
	n.SetSwitchover(t, meta.SwitchWorking)
	failback := peer.Request{Mirror: "m", StartID: "s"}
	if _, rejected := m.standing(failback, host.LedPartition{}, nil); rejected == nil {
		t.Error("a failback was accepted during the switchover")
	}
	n.SetSwitchover(t, meta.SwitchOver)
	if _, rejected := m.standing(failback, host.LedPartition{}, nil); rejected != nil {
		t.Errorf("after the rollback: %v", rejected)
	}
}
