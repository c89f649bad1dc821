package mirrors

import (
	"testing"
	"time"

	"tidemark/internal/broker/partition"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/timeline"
	"tidemark/internal/core/types"
	"tidemark/internal/sim/cluster"
	"tidemark/internal/sim/kernel"
	"tidemark/internal/storage/batch"
)

// scene is one site's checker, with a batch at offset 0 of a partition on its first broker.
type scene struct {
	*siteJudge
	m *cluster.Machine
	h *cluster.Held
	g *grain
}

// sentTo has a client send the batch to a machine in an epoch of the leader. The scene's machine has restarted since.
func (s scene) sentTo(m *cluster.Machine, leader types.BrokerID) {
	s.a.attempts[bodySum(s.g.raw)] = []attempt{{m: m, part: s.h.ID}}
	s.leaders[writtenIn{s.h.ID, 0}], s.m.Life = leader, 2
}

// markerInWritableEpoch makes the batch a marker that ends no transaction.
func (s scene) markerInWritableEpoch() {
	s.sentTo(nil, s.m.ID)
	s.g.raw, s.timelines[writtenIn{s.h.ID, 0}] = batch.NewMarker(batch.Commit, 7, 0, 0, 0), "root"
}

func pick[T any](first bool, a, b T) T {
	if first {
		return a
	}
	return b
}

// exemptionCases report whether the checker lets something pass, within an exemption or just outside it.
var exemptionCases = []struct {
	exemption kernel.Exemption
	passes    func(s scene, within bool) bool
}{
	{kernel.UncleanElection, func(s scene, within bool) bool {
		s.promise(s.h.ID, s.g, 0)
		old := &meta.PartitionRecord{Leader: 2, ISR: []meta.ISRMember{{ID: pick[types.BrokerID](within, 2, 1), BrokerEpoch: 5}}}
		s.elected(s.h.ID, old, &meta.PartitionRecord{Leader: 1, LeaderBrokerEpoch: 5})
		s.keepsPromised(s.m, s.h, &siteLog{}, 1)
		return true
	}},
	{kernel.AboveFailoverPoint, func(s scene, within bool) bool {
		point := meta.PromotionRecord{EndBefore: 2, LogEnd: pick[types.Offset](within, 0, 1), PromotedEpoch: 1}
		s.records[s.h.ID] = &meta.PartitionRecord{Promotions: []meta.PromotionRecord{point}}
		s.promise(s.h.ID, s.g, 0)
		s.keepsPromised(s.m, s.h, &siteLog{}, 1)
		return true
	}},
	{kernel.GapAccepted, func(s scene, within bool) bool {
		s.records[s.h.ID] = &meta.PartitionRecord{Leader: s.m.ID, Mirror: &meta.MirrorState{Name: "m"}}
		s.a.accepted[s.c.ID+"m"] = 5
		s.jumped(s.m, s.h, &siteLog{start: 9, grewAt: pick(within, s.a.accepted[s.c.ID+"m"], 6)}, 1)
		return true
	}},
	{kernel.DeposedLeader, func(s scene, within bool) bool {
		s.givenUp[s.g] = 4
		return s.isGivenUp(s.g, pick[types.LeaderEpoch](within, 3, 4))
	}},
	{kernel.WrittenBeforeCrash, func(s scene, within bool) bool {
		s.sentTo(pick(within, s.m, nil), s.m.ID)
		return s.unseen(s.m, s.h, s.g, true, false)
	}},
	{kernel.WrittenBeforeCrash, func(s scene, within bool) bool {
		s.sentTo(s.m, pick(within, s.m.ID, s.m.ID+1))
		return s.unseen(s.m, s.h, s.g, true, false)
	}},
	{kernel.WrittenBeforeCrash, func(s scene, within bool) bool {
		s.markerInWritableEpoch()
		return s.unseen(s.m, s.h, s.g, within, false)
	}},
	{kernel.WrittenAtRoleChange, func(s scene, within bool) bool {
		s.markerInWritableEpoch()
		return s.unseen(s.m, s.h, s.g, false, within)
	}},
	{kernel.TransactionLost, func(s scene, within bool) bool {
		s.a.w.sites[1].judge.uncleanly[meta.PartitionID{Number: pick[int32](within, 1, 2)}] = true
		return s.isWhole(types.TopicID{}, []int32{0, 1}, map[int32]cluster.Fate{0: cluster.Committed})
	}},
	{kernel.RestoredFromVault, func(s scene, within bool) bool {
		state := &meta.MirrorState{EndBefore: pick[types.Offset](within, 1, 0)}
		state.Before = append(state.Before, timeline.Entry{})
		return s.isRestored(state, s.g)
	}},
	{kernel.DroppedByFullVault, func(s scene, within bool) bool {
		s.a.w.o.VaultBytes, s.g.committed = 100, 1
		return s.mayDrop(s.g, func() bool { return within })
	}},
	{kernel.DroppedByFullVault, func(s scene, within bool) bool {
		s.a.w.o.VaultBytes, s.a.w.k.Probes["action: disk-full"] = -1, pick(within, 1, 0)
		return s.mayDrop(s.g, func() bool { return true })
	}},
	{kernel.UnsyncedAtPowerLoss, func(s scene, within bool) bool {
		return len(s.survivors(&siteLog{lostPower: within}, []*grain{s.g})) == 0
	}},
	{kernel.UnsyncedAtPowerLoss, func(s scene, within bool) bool {
		s.a.w.o.Standby = true
		return len(s.survivors(&siteLog{lostPower: true, synced: pick[types.Offset](within, 0, 1)}, []*grain{s.g})) == 0
	}},
	{kernel.TruncatedLikeItsSource, func(s scene, within bool) bool {
		source := s.a.w.sites[1]
		s.a.begun[s.c.ID+"start"], source.judge.shrunk = 5, pick[time.Duration](within, 5, 4)
		return s.sourceShrank(s.h.ID, &meta.PartitionRecord{Mirror: &meta.MirrorState{SourceClusterID: source.ID, StartID: "start"}})
	}},
}

func TestExemptionsAreCountedAndEndWhereTheyShould(t *testing.T) {
	for _, c := range exemptionCases {
		for _, within := range []bool{true, false} {
			x, run := aCrossing(t)
			x.w.o.Compacted, x.w.o.ContinueOverGap = false, false
			site := x.w.sites[0]
			s := scene{site.judge, site.Machines[0], &cluster.Held{Part: &partition.Partition{}}, &grain{next: 1, raw: batchOf(t, run)}}
			passed := c.passes(s, within) && x.w.k.Failure == nil
			if counted := x.w.k.Probes[c.exemption.Probe()] > 0; passed != within || counted != within {
				t.Errorf("%s, within %v: passed %v, counted %v", c.exemption, within, passed, counted)
			}
		}
	}
}
