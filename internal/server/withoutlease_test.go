package server

import (
	"fmt"
	"testing"

	"tidemark/internal/broker/api"
	"tidemark/internal/broker/health/stall"
	"tidemark/internal/broker/partition"
	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/wire"
)

// leaderWithoutQuorum returns partition a-0 at node 1, with one record, once no node can renew its lease.
func leaderWithoutQuorum(t *testing.T, f *fleet, before func(types.TopicID), replicas ...types.BrokerID) *partition.Partition {
	id, leader := f.create("a", oneOf(replicas...)), f.nodes[1]
	p := mustPartition(t, leader.Broker, "a", 0)
	eventually(t, "a record is committed", func() bool { _, err := appendTo(t, p, -1, "x"); return err == nil })
	before(id)
	for _, n := range f.nodes {
		n.store.Cut(true)
	}
	eventually(t, "the lease has lapsed", leader.session.Lapsed)
	return p
}

func TestWhatALeaderServesWithoutAQuorum(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		replicas []types.BrokerID
		event    func(*fleet, types.TopicID)
		serves   bool
	}{
		"its follower fetches":   {[]types.BrokerID{1, 2}, func(*fleet, types.TopicID) {}, true},
		"it is the only replica": {[]types.BrokerID{1}, func(*fleet, types.TopicID) {}, true},
		"its follower has left":  {[]types.BrokerID{1, 2}, func(f *fleet, _ types.TopicID) { f.nodes[2].fetchers.Close() }, false},
		"it has a successor": {[]types.BrokerID{1, 2}, func(f *fleet, id types.TopicID) {
			f.kill(1)
			f.record(id, 0, "node 2 leads", ledBy(f, 2))
		}, false},
		"it is alone in its ISR": {[]types.BrokerID{1, 2}, func(f *fleet, id types.TopicID) {
			f.kill(2)
			f.record(id, 0, "the ISR shrinks", func(r *meta.PartitionRecord) bool { return len(r.ISR) == 1 })
		}, false},
		"a replica outside the ISR can be elected": {[]types.BrokerID{1, 2, 3}, func(f *fleet, id types.TopicID) {
			alter(f.t, f.nodes[1].Broker, "a", api.ConfigChange{Name: "unclean.leader.election.enable", Value: new("true")})
			f.kill(3)
			f.record(id, 0, "the ISR shrinks", func(r *meta.PartitionRecord) bool { return len(r.ISR) == 2 })
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFleet(t, len(c.replicas), "broker.session.timeout.ms=1000")
			p := leaderWithoutQuorum(t, f, func(id types.TopicID) { c.event(f, id) }, c.replicas...)
			// Coordinators, markers, share groups and the requests for offsets all find their partition this way.
			find := func() error { _, err := (*served)(f.nodes[1].Broker).Get(p.TopicID(), 0); return err }
			readEnd := func() error { _, err := read(p, p.Log().View().HighWatermark); return err }
			write := func(acks int16) func() error {
				return func() error {
					done, err := appendTo(t, p, acks, "y")
					if err == nil && (!c.serves || done.BaseOffset >= p.Log().View().HighWatermark) {
						t.Fatalf("a write with acks=%d was acknowledged without the followers", acks)
					}
					return err
				}
			}
			for i, request := range []func() error{write(1), write(-1), find, readEnd} {
				eventually(t, fmt.Sprint("request ", i, " has its result"), func() bool {
					if c.serves {
						return request() == nil
					}
					return api.CodeOf(request()) == wire.ErrNotLeaderOrFollower
				})
			}
			if got, err := read(p, 0); err != nil || got.Bytes == 0 {
				t.Errorf("the committed records are not served: %v", err)
			}
			_, err := read(p, 1000)
			wantCode(t, "a consumer from a successor", err, wire.ErrNotLeaderOrFollower)
			_, err = p.LeaderEpoch()
			wantCode(t, "a role change or a return", err, wire.ErrNotLeaderOrFollower)
			_, err = f.nodes[1].partitions.Leader(p.TopicID(), 0)
			wantCode(t, "the archive, a drill or a vault view", err, wire.ErrNotLeaderOrFollower)
		})
	}
}

func TestAStalledNodeKeepsTheLastReplica(t *testing.T) {
	f := newFleet(t, 3)
	expect := func(state string, want bool) {
		t.Helper()
		eventually(t, state, func() bool { return isDispensable(f.nodes[1].Broker) == want })
	}
	f.create("single", oneOf(1), "unclean.leader.election.enable", "true")
	f.create("a", oneOf(1, 2), "unclean.leader.election.enable", "true")
	expect("others can take over", true)
	f.kill(2)
	expect("an unclean election would lose records", false)
	alter(t, f.nodes[1].Broker, "a", api.ConfigChange{Name: "unclean.leader.election.enable", Value: new("false")})
	expect("the partition would wait for its replica", true)
	f.kill(3)
	expect("no other node is left", false)
}

func TestANodeIsMissedOnceItsPartitionTakesNoWrites(t *testing.T) {
	f := newFleet(t, 3)
	f.create("a", oneOf(1, 2, 3), "min.insync.replicas", "2")
	expect := func(state string, want control.Withdrawal) {
		t.Helper()
		eventually(t, state, func() bool { return weighWithdrawal(f.nodes[1].Broker, stall.State{}) == want })
	}
	expect("the others suffice", control.Withdrawal{})
	f.kill(2)
	expect("the node completes the minimum", control.Withdrawal{Needed: 1, Missed: 1})
	f.kill(3)
	expect("the node is not enough", control.Withdrawal{Missed: 1})
}
