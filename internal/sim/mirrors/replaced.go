package mirrors

import (
	"slices"
	"time"

	"tidemark/internal/broker/partition"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/replica"
	"tidemark/internal/core/types"
	"tidemark/internal/sim/cluster"
	"tidemark/internal/sim/kernel"
)

// replacedLeaders is the profile in which leaders lose the store or their followers while both sides delete records.
func replacedLeaders(o *Options) {
	o.Kafka, o.Sites, o.Compacted, o.Brokers, o.Replicas, o.MinISR = true, 1, false, 3, 2, 1
	o.Lease, o.LagMax = 3*time.Second, 2*time.Second
	o.Rates = map[string]float64{
		"mirror": 12, "kafka-write": 120, "kafka-retain": 20, "write": 60, "trim": 20, "failover": 1,
		"cut-store": 8, "cut-link": 10, "crash-leader": 3, "elect-preferred": 4,
	}
}

func replacedMutations() []*kernel.Mutation {
	return []*kernel.Mutation{{
		Name: "mirrors-deletes-without-lease", Rule: "R10: a mirror follows its source's deletions without its lease",
		Finds: []string{"DeletesWithLease"}, Profile: "mirrors-replaced",
		Change: &mutation{node: partition.Rules{DeletesWithoutLease: true}},
	}, {
		Name: "mirrors-joins-above-start", Rule: "R15: a replica joins the ISR although it lacks its leader's oldest records",
		Finds: []string{"JoinHoldsLog"}, Profile: "mirrors-replaced",
		Change: &mutation{node: partition.Rules{Leader: replica.LeaderRules{JoinAboveLogStart: true}}},
	}}
}

// followedDeletion is DeletesWithLease: a mirror's log start passes some of its records only under the node's lease,
// or after its leader's has.
func (s *siteJudge) followedDeletion(m *cluster.Machine, h *cluster.Held, from, to types.Offset) {
	rec, _ := m.Node.Image().Partition(h.ID.Topic, h.ID.Number)
	if rec != nil && rec.IsMirror() && !h.Part.IsFollowing() && m.Node.LeaseIsOver() {
		s.a.fail("DeletesWithLease", "%s %s: the log start moves from %d to %d without a lease (R10)", m.Name, h.Part.Name(), from, to)
	}
}

// joined is JoinHoldsLog: a replica that becomes electable does not start after a batch of its leader.
func (s *siteJudge) joined(id meta.PartitionID, old, rec *meta.PartitionRecord) {
	leader := s.knownLog(rec.Leader, id)
	if leader == nil || old.Leader != rec.Leader || len(leader.seq) == 0 || s.a.w.o.Compacted {
		return
	}
	for _, member := range rec.ISR {
		l := s.knownLog(member.ID, id)
		wasElectable := old.InISR(member.ID) || slices.Contains(old.ELRIDs(), member.ID)
		if l != nil && !wasElectable && l.start > leader.start && l.start >= leader.seq[0].next {
			s.a.fail("JoinHoldsLog", "site %s partition %d: broker %d joins the ISR with log start %d; its leader's is %d (R15)",
				s.c.ID, id.Number, member.ID, l.start, leader.start)
		}
	}
}

// knownLog returns what a running broker's log held at the last check, or nil.
func (s *siteJudge) knownLog(broker types.BrokerID, id meta.PartitionID) *siteLog {
	m := s.c.Machine(broker)
	if m == nil || !m.Up() {
		return nil
	}
	if l := s.logs[m.Held(id)]; l != nil && l.known {
		return l
	}
	return nil
}
