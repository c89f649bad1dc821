package cluster

import (
	"testing"
	"time"

	"tidemark/internal/broker/api"
	"tidemark/internal/broker/partition"
	"tidemark/internal/core/group/consumer"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/sim/kernel"
	"tidemark/internal/sim/workload"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/log"
)

// scene is a partition with one acknowledged batch at offset 0, and an empty replica of it on broker 1.
type scene struct {
	*Judge
	t     *testing.T
	txns  *txnJudge
	run   *TransactionRun
	l     *ledger
	m     *Machine
	h     *Held
	acked *writtenBatch
}

func newScene(t *testing.T) *scene {
	txns, run := aTxnJudge(t)
	c := txns.w.Cluster
	c.Options.Unclean, c.Options.Compacted = false, false
	s := &scene{Judge: c.Check, t: t, txns: txns, run: run, l: c.Check.ledger(meta.PartitionID{Topic: c.Topic}), m: c.Machine(1)}
	s.h = &Held{ID: s.l.id, Part: &partition.Partition{}, shadowLog: &shadowLog{Shadow: workload.Shadow{Known: true}}}
	s.m.Process, s.m.Parts = &kernel.Process{}, []*Held{s.h}
	c.Kernel.Now = time.Second
	s.acked = &writtenBatch{Batch: workload.Batch{Next: 1, Raw: dataOf(t, run, 1)}}
	s.promise(s.l, s.acked, "acknowledged", 0)
	return s
}

// overwrite acknowledges another batch at offset 0, which fails while the first still counts.
func (s *scene) overwrite() {
	s.promise(s.l, &writtenBatch{Batch: workload.Batch{Next: 1, Epoch: 3}}, "acknowledged", 3)
}

// uncleanIf records an unclean election.
func (s *scene) uncleanIf(happened bool) {
	if happened {
		s.l.unclean = s.c.Kernel.Now
	}
}

// failUnless stands in for a checker that needs a running node, and fails unless its exemption applies.
func (s *scene) failUnless(exempt bool, invariant string) {
	if !exempt {
		s.fail(invariant, "not exempt")
	}
}

// readBefore has the batch read from broker 1 after a broker has restarted, while its marker is written but not replicated.
func (s *scene) readBefore(kind batch.MarkerKind, restarted types.BrokerID) {
	s.txns.readable(s.l)
	marker := &writtenBatch{Batch: workload.Batch{Base: 1, Next: 2, Raw: markerOf(kind)}}
	s.l.order = append(s.l.order, marker)
	s.txns.wrote(marker)
	s.c.Machine(restarted).Life++
	h, _ := batch.ParseHeader(s.acked.Raw)
	s.txns.Delivered(&StableReader{w: s.txns.w, topic: s.c.Topic, leader: 1}, &h, s.acked.Raw, false)
}

func pick[T any](first bool, a, b T) T {
	if first {
		return a
	}
	return b
}

var (
	onlyTwoInSync = meta.PartitionRecord{Leader: 2, Replicas: []types.BrokerID{1, 2}, ISR: []meta.ISRMember{{ID: 2, BrokerEpoch: 5}}}
	oneElected    = meta.PartitionRecord{Leader: 1, LeaderEpoch: 3, Replicas: []types.BrokerID{1, 2}}
)

// exemptionCases break an invariant, either within an exemption or just outside it.
var exemptionCases = []struct {
	exemption kernel.Exemption
	invariant string
	play      func(s *scene, within bool)
}{
	{kernel.UncleanElection, "UncleanNotAllowed", func(s *scene, within bool) {
		s.c.Options.Unclean = within
		s.elected(s.l, &onlyTwoInSync, &oneElected)
		s.overwrite()
	}},
	{kernel.LostInCrash, "RecoveryKeepsBest", func(s *scene, within bool) {
		other := &shadowLog{Shadow: workload.Shadow{Known: true, Batches: pick(within, nil, []workload.Batch{s.acked.Batch})}}
		s.c.Machine(2).Process, s.c.Machine(2).Parts = &kernel.Process{}, []*Held{{ID: s.l.id, shadowLog: other}}
		s.recovered(s.l, &onlyTwoInSync, &oneElected)
		s.overwrite()
	}},
	{kernel.LostInRestore, "AckedIsKept", func(s *scene, within bool) {
		restored := onlyTwoInSync
		restored.Restored, s.l.before = true, restored.ISR
		s.LeaseOf[2] = &leaseSeen{epoch: pick[types.BrokerEpoch](within, 9, 5)}
		s.elected(s.l, &restored, &oneElected)
		s.overwrite()
	}},
	{kernel.LostInRestore, "AckedIsKept", func(s *scene, within bool) {
		s.l.record = &oneElected
		s.metadataBack(&metadataBackup{replicas: map[meta.PartitionID][]types.BrokerID{s.l.id: {1, pick[types.BrokerID](within, 3, 2)}}})
		s.overwrite()
	}},
	{kernel.RollbackUndetected, "MetadataWentBack", func(s *scene, within bool) {
		s.c.restores.to, s.m.followedTo = 10, pick[meta.Revision](within, 10, 11)
		s.startedAfterRollback(s.m)
	}},
	{kernel.RollbackUndetected, "MetadataWentBack", func(s *scene, within bool) {
		s.c.restores.to, s.m.followedTo, s.m.bootedOn, s.m.pastGone = 10, 11, 12, within
		s.startedAfterRollback(s.m)
	}},
	{kernel.RollbackUndetected, "MetadataWentBack", func(s *scene, within bool) {
		s.c.restores.to, s.m.followedTo, s.m.bootedOn, s.m.pastGone = 10, 11, 12, true
		s.m.provenTo = pick[meta.Revision](within, 10, 11)
		s.startedAfterRollback(s.m)
	}},
	{kernel.LeaderEpochReused, "OneLeader", func(s *scene, within bool) {
		s.c.restores.wentBack, s.l.again.from, s.l.again.served[3] = true, 3, Server{ID: 2}
		s.m.knew = map[string]types.LeaderEpoch{s.h.Part.Name().String(): pick[types.LeaderEpoch](within, 2, 3)}
		s.leadsOn(s.m, s.h, s.l, 3)
	}},
	{kernel.DeposedLeader, "AckedIsKept", func(s *scene, within bool) {
		s.l.uncleanIn = pick[types.LeaderEpoch](within, 4, 3)
		s.overwrite()
	}},
	{kernel.UnsyncedAtPowerLoss, "VaultComplete", func(s *scene, within bool) {
		s.failUnless(s.lostUnsynced(&remembered{lostPower: true, synced: pick[types.Offset](within, 0, 1)}, &s.acked.Batch), "VaultComplete")
	}},
	{kernel.DroppedByFullVault, "VaultComplete", func(s *scene, within bool) {
		s.failUnless(s.mayDrop(s.l, &workload.Batch{Next: 1, Epoch: pick[types.LeaderEpoch](within, 1, 0)}), "VaultComplete")
	}},
	{kernel.ExpiredRegistration, "OneLeader", func(s *scene, within bool) {
		s.failUnless(JustExpired(s.c.Kernel, Server{1, 5, 1}, Server{1, -1, pick(within, 1, 2)}, false), "OneLeader")
	}},
	{kernel.WrittenBeforeCrash, "OneWriter", func(s *scene, within bool) {
		s.m.Life, s.m.kept[s.l.id], s.l.servers[0] = 2, &remembered{}, Server{ID: pick[types.BrokerID](within, 1, 2), Life: 1}
		s.failUnless(s.wroteBeforeCrash(s.m, s.l, 0), "OneWriter")
	}},
	{kernel.RemovedByCompaction, "AckedIsKept", func(s *scene, within bool) {
		s.l.compacted = true
		s.l.committed[1] = &writtenBatch{Batch: workload.Batch{Base: 1, Next: 2, Raw: markerOf(pick(within, batch.Abort, batch.Commit))}}
		s.holdsPromised(s.m, s.h, s.l, "leads", 0)
	}},
	{kernel.RemovedByCompaction, "AckedIsKept", func(s *scene, within bool) {
		s.l.compacted = within
		s.Acked(s.m, s.l.id, 0, s.acked.Raw)
	}},
	{kernel.LogStartLowered, "DeletedIsGone", func(s *scene, within bool) {
		s.l.starts.deleted, s.l.unclean = []deletion{{low: 1, at: 10, by: []types.BrokerID{1}}}, pick[time.Duration](within, 10, 9)
		s.staysDeleted(s.m, s.h, s.l)
	}},
	{kernel.LogStartLowered, "LogStartLegal", func(s *scene, within bool) {
		s.uncleanIf(within)
		s.startMoved(s.m, s.h, log.View{LogStart: 1, LogEnd: 5}, 2, 5)
	}},
	{kernel.PositionInvalidated, "ConsumerSeesStable", func(s *scene, within bool) {
		r := newReader(s.c, 0, 0)
		r.topic, r.at, r.busy, s.l.starts.legal = s.c.Topic, 3, true, pick[types.Offset](within, 4, 3)
		s.m.Process = nil
		r.answered(s.m, api.ReadResult{HasDiverging: true}, nil, nil)
	}},
	{kernel.PositionInvalidated, "GroupNotAhead", func(s *scene, within bool) {
		s.uncleanIf(within)
		s.notAhead(s.m, "g", s.commits("g", 0, 2, s.c.Topic, s.c.Topic))
	}},
	{kernel.PositionInvalidated, "CommitGoesOn", func(s *scene, within bool) {
		s.l.starts.legal = pick[types.Offset](within, 1, 0)
		s.failUnless(s.mayReset(s.c.Topic, 0), "CommitGoesOn")
	}},
	{kernel.TransactionLost, "TxnWhole", func(s *scene, within bool) {
		s.run.Began, s.l.unclean = pick[time.Duration](within, 5, 6), 5
		s.run.Acked[0], s.run.Told = 0, Committed
		s.txns.final()
	}},
	{kernel.TransactionLost, "ProducerFenced", func(s *scene, within bool) {
		s.uncleanIf(within)
		s.txns.fenced[s.acked] = "in an old epoch"
		s.txns.readable(s.l)
	}},
	{kernel.ProducerEpochReused, "ProducerFenced", func(s *scene, within bool) {
		s.txns.epochs[5] = &toldEpoch{epoch: 2, to: s.run.By}
		if within {
			s.txns.lost[s.c.txnPartition(s.run.ID.Name).Number] = 0
		}
		s.txns.wrote(s.acked)
		s.txns.readable(s.l)
	}},
	{kernel.TransactionNeverEnds, "OpenEnds", func(s *scene, within bool) {
		s.uncleanIf(within)
		s.failUnless(s.txns.mayStayOpen(s.l), "OpenEnds")
	}},
	{kernel.CommitUnreplicated, "NoAbortedRead", func(s *scene, within bool) { s.readBefore(pick(within, batch.Commit, batch.Abort), 1) }},
	{kernel.CommitUnreplicated, "NoAbortedRead", func(s *scene, within bool) { s.readBefore(batch.Commit, pick[types.BrokerID](within, 1, 2)) }},
	{kernel.TransactionLost, "Convergence", func(s *scene, within bool) {
		s.l.unclean = 0
		data, _ := batch.ParseHeader(s.acked.Raw)
		marker, _ := batch.ParseHeader(batch.NewMarker(batch.Commit, data.ProducerID, 0, 0, 1))
		marker.PartitionLeaderEpoch = data.PartitionLeaderEpoch + pick[types.LeaderEpoch](within, 1, 0)
		s.failUnless(newShareLedger(s.c, "read_committed").mayHaveSeenAborted(0, []batch.Header{data, marker}), "Convergence")
	}},
	{kernel.DeliveredByFormerLeader, "ShareAckKept", func(s *scene, within bool) {
		s.l.record = &onlyTwoInSync
		s.failUnless(newShareLedger(s.c, "read_committed").isFormerLeader(1, within, 0), "ShareAckKept")
	}},
	{kernel.DeliveredByFormerLeader, "ShareAckKept", func(s *scene, within bool) {
		s.l.record = pick(within, &onlyTwoInSync, &oneElected)
		s.failUnless(newShareLedger(s.c, "read_committed").isFormerLeader(1, true, 0), "ShareAckKept")
	}},
	{kernel.MemberEpochReused, "CommitFenced", func(s *scene, within bool) {
		s.ledger(s.c.offsetsPartition("g")).unclean = pick[time.Duration](within, 0, -1)
		s.consumersOf("g").gone["m"] = goneMember{epoch: 4}
		s.noteRejoin(beat{g: &consumerMember{group: "g"}, epoch: consumer.JoinEpoch}, "m", 3)
		s.failUnless(s.consumersOf("g").gone["m"].epoch < 3, "CommitFenced")
	}},
}

func TestExemptionsAreCountedAndEndWhereTheyShould(t *testing.T) {
	for _, c := range exemptionCases {
		t.Run(string(c.exemption)+"/"+c.invariant, func(t *testing.T) {
			within, outside := newScene(t), newScene(t)
			c.play(within, true)
			if k := within.c.Kernel; k.Failure != nil || k.Probes[c.exemption.Probe()] == 0 {
				t.Errorf("within the exemption: found %v, counted %v", k.Failure, k.Probes)
			}
			c.play(outside, false)
			if k := outside.c.Kernel; k.Failure == nil || k.Failure.Invariant != c.invariant || k.Probes[c.exemption.Probe()] != 0 {
				t.Errorf("outside the exemption: found %v, counted %v", k.Failure, k.Probes)
			}
		})
	}
}
