package copier

import (
	"strings"
	"testing"

	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
	"tidemark/internal/protocol/source"
)

// TestLeaderlessSourceIsSaid: a partition that nobody leads at the source, and that
// nobody is about to lead, counts as failed, and its reason names the partition, the
// source and the command; one that is being elected only waits.
func TestLeaderlessSourceIsSaid(t *testing.T) {
	tp := types.TopicPartition{Topic: "t", Partition: 1}
	md := &source.Metadata{ClusterID: "far", Brokers: []source.Broker{{ID: 1, Host: "one", Port: 9092}, {ID: 3, Host: "three", Port: 9092}}}
	f := func(p source.Partition, state string, reason core.Reason, words ...string) {
		t.Helper()
		p.Leader = types.NoBroker
		c := &Copier{tp: tp}
		k, failed := leaderOf(c, md, &source.Topic{Name: "t", Partitions: []source.Partition{{}, p}})
		if k != nil || failed.Reason != reason {
			t.Fatalf("%+v: %+v, %+v; want %s", p, k, failed, reason)
		}
		c.status.Store(&shown{Status: core.Status{State: meta.MirrorMirroring, Reason: failed.Reason, Detail: failed.Detail, Facts: core.Facts{SeenAt: -1}}})
		st := status.PartitionStatus{Topic: "t", Partition: 1, State: meta.MirrorMirroring}
		c.Describe(&st)
		if st.State != state {
			t.Errorf("%+v: %s, want %s", p, st.State, state)
		}
		for _, w := range append(words, "t-1 at the source (cluster far)", string(reason)+": ") {
			if !strings.Contains(st.Reason, w) {
				t.Errorf("%+v: %q lacks %q", p, st.Reason, w)
			}
		}
	}
	f(source.Partition{ISR: []types.BrokerID{2}, Offline: []types.BrokerID{2}}, meta.MirrorFailed, core.SourceNoLeader,
		"has no leader", "in-sync replicas is up (down: [2])",
		"kafka-leader-election --bootstrap-server one:9092 --election-type unclean --topic t --partition 1")
	f(source.Partition{ISR: []types.BrokerID{2}}, meta.MirrorFailed, core.SourceNoLeader)                               // told by the brokers that there are
	f(source.Partition{ISR: []types.BrokerID{3}, Offline: []types.BrokerID{3}}, meta.MirrorFailed, core.SourceNoLeader) // its log directory is gone
	f(source.Partition{}, meta.MirrorFailed, core.SourceNoLeader)
	// It has a leader, only not on this listener: an unclean election would lose records for nothing.
	f(source.Partition{Code: source.CodeListenerNotFound, ISR: []types.BrokerID{2}}, meta.MirrorMirroring, core.SourceUnreachable, "listener")
	f(source.Partition{ISR: []types.BrokerID{2, 3}, Offline: []types.BrokerID{2}}, meta.MirrorMirroring, core.SourceLeaderMoved, "broker 3 there is in sync and about to be elected")
}
