package groupsync

import (
	"context"
	"errors"
	"testing"
	"time"

	"tidemark/internal/broker/coordinator"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/protocol/source"
	"tidemark/internal/testkit/mirrortest"
)

// failingPeer is a node whose other broker fails every request.
type failingPeer struct {
	*mirrortest.Node
	asked int
}

func (n *failingPeer) AskPeer(context.Context, types.BrokerID, string, []byte, time.Duration) ([]byte, error) {
	n.asked++
	return nil, errors.New("no response")
}

// lowering is a coordinator that counts what it is asked to lower.
type lowering struct {
	host.Groups
	cuts    int
	offices []coordinator.Office
}

func (g *lowering) ClampAt(_ context.Context, cuts []coordinator.Cut, offices []coordinator.Office) ([]coordinator.Lowered, error) {
	g.cuts += len(cuts)
	g.offices = offices
	return nil, nil
}

// TestCutsAskWhoCoordinates: a cut is followed once every partition of the groups'
// topic has a leader, and each has done its part in the epoch that it was elected in (I-250).
func TestCutsAskWhoCoordinates(t *testing.T) {
	f := func(name string, wantErr bool, wantAsked, wantHere int, leaders ...types.BrokerID) {
		t.Helper()
		n := &failingPeer{Node: mirrortest.NewNode(t, 1)}
		keys := meta.KeysOf(mirrortest.ClusterID)
		n.Put(t, keys.Broker(2), meta.BrokerRecord{ID: 2, DirectoryID: "e", Incarnation: "j"}.Encode())
		n.PutOffsetsTopic(t, leaders...)
		groups := &lowering{}
		m := newTestGroups(t, host.Options{Node: n, Groups: groups})
		err := m.lowerEverywhere(t.Context(), []coordinator.Cut{{Offset: 3}})
		if (err != nil) != wantErr || n.asked != wantAsked || groups.cuts != wantHere {
			t.Errorf("%s: %v; %d peers were asked, %d cuts made here", name, err, n.asked, groups.cuts)
		}
		if wantHere > 0 && (len(groups.offices) == 0 || groups.offices[0] != coordinator.Office{Broker: leaders[0], Epoch: 4}) {
			t.Errorf("%s: asked of %+v", name, groups.offices)
		}
	}
	f("all here: nobody else is asked", false, 0, 1, 1, 1)
	f("a peer that doesn't do its part", true, 1, 1, 1, 2)
	f("nobody leads one of them", true, 0, 1, 1, types.NoBroker)
	f("nobody leads any", true, 0, 0, types.NoBroker)
}

// TestUnchangedOffsetsAreOfferedAnew: a group that stands still at the source is written
// again now and then, so that neither a cut nor the retention here leaves it behind.
func TestUnchangedOffsetsAreOfferedAnew(t *testing.T) {
	at := time.Unix(1_700_000_000, 0)
	offsets := func(o types.Offset) map[types.TopicPartition]source.CommittedOffset {
		return map[types.TopicPartition]source.CommittedOffset{{Topic: "t"}: {Offset: o}}
	}
	f := func(name string, after time.Duration, now types.Offset, bend func(*syncedGroup), want bool) {
		t.Helper()
		s := &syncedGroup{source: offsets(5), written: true, offered: at}
		bend(s)
		if got := s.isCurrent(offsets(now), at.Add(after)); got != want {
			t.Errorf("%s: current: %v", name, got)
		}
	}
	same := func(*syncedGroup) {}
	f("a moment later", time.Second, 5, same, true)
	f("the source has moved", time.Second, 6, same, false)
	f("some of it waits for data", time.Second, 5, func(s *syncedGroup) { s.pending = map[types.TopicPartition]bool{{Topic: "t"}: true} }, false)
	f("it was not written", time.Second, 5, func(s *syncedGroup) { s.written = false }, false)
	f("a minute later", groupOfferedAnew, 5, same, false)
}
