package cluster

import (
	"time"

	"tidemark/internal/broker/partition"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/replica"
	"tidemark/internal/mirror/host"
	"tidemark/internal/sim/kernel"
)

// returnsOften are runs in which nodes are down while others go on, and the metadata is put
// back then: who starts first often knows nothing newer.
func returnsOften(o *Options) {
	restoresOften(o)
	o.Brokers, o.Unclean, o.RestartMost, o.PowerLoss, o.Members, o.MinISR, o.LagMax, o.Lease = 3, true, 15*time.Second, 0, 0, 1, 2*time.Second, 3*time.Second
	o.SlowMessage, o.DropMessage, o.TxnFault, o.SlowWatch = 0, 0, 0, 0
	o.Rates = map[string]float64{"write": 500, "read": 20, "backup": 6, "restore": 3, "elect-preferred": 6, "crash": 12}
}

// restartsBeforeRollbacks has processes too short-lived to write a checkpoint, and a store that compacts its history.
func restartsBeforeRollbacks(o *Options) {
	returnsOften(o)
	o.RestartMost = time.Second
	o.Rates = map[string]float64{"write": 60, "backup": 12, "restore": 4, "crash": 40, "hold-watch": 20}
}

// returnMutations switch off what holds when a replica comes back with what others have
// deleted, compacted or never had.
func returnMutations() []*kernel.Mutation {
	return []*kernel.Mutation{
		{Name: "trust-epochs", Rule: "R26: a follower's last batch isn't compared with its leader's (ADR 29)", Finds: []string{"LogMatching", "ISRHoldsHW", "AckedIsKept", "VaultComplete", "Convergence"}, FirstSeed: 10,
			Change: &Mutation{Rules: partition.Rules{TrustEpochs: true}, adjust: returnsOften}},
		{Name: "ignores-node-record", Rule: "R35: a node starts although the metadata has lost its last registration", Finds: []string{"MetadataWentBack"},
			Change: &Mutation{Rules: partition.Rules{IgnoreNodeRecord: true}, adjust: restartsBeforeRollbacks}},
		{Name: "recovers-any-log", Rule: "R11: after a crash of all replicas, any of their logs leads", Finds: []string{"RecoveryKeepsBest"},
			Change: &Mutation{Change: equalReports, adjust: clusterWideCrashes}},
		{Name: "cut-keeps-compacted", Rule: "R13: a follower that is cut below its own compaction keeps the rest (ADR 27)", Finds: []string{"AckedIsKept", "LogStartLegal"}, FirstSeed: 15,
			Change: &Mutation{Rules: partition.Rules{Mirrors: partition.MirrorRules{Mirror: host.Rules{Core: core.Rules{KeepsCompacted: true}}}}, adjust: func(o *Options) {
				o.Compacted, o.Unclean, o.SegmentBytes, o.MinISR, o.LagMax, o.RestartMost = true, true, 900, 1, 2*time.Second, 4*time.Second
				o.Rates = map[string]float64{"write": 400, "cut-link": 12, "crash-leader": 6, "crash": 4, "elect-unclean": 4}
			}}},
		{Name: "trusts-outsider-start", Rule: "R28: a follower deletes the records that an unclean leader may never have had",
			Finds: []string{"VaultComplete"},
			Change: &Mutation{Rules: partition.Rules{TrustOutsiderStart: true}, adjust: func(o *Options) {
				o.Compacted, o.Unclean, o.MinISR, o.LagMax, o.RetentionBytes, o.VaultBytes = false, true, 1, 2*time.Second, 0, 0
				o.Rates = map[string]float64{
					"write": 200, "delete-records": 40, "cut-link": 12, "crash-leader": 6, "crash": 4, "elect-unclean": 4,
				}
			}}},
		{Name: "join-below-log-start", Rule: "R15: who joins may hold records that were deleted on all in-sync " +
			"replicas (ADR 24)", Profile: "cluster-deletes", Finds: []string{"DeletedIsGone", "ISRHoldsHW"}, FirstSeed: 1954,
			Change: &Mutation{Rules: partition.Rules{Leader: replica.LeaderRules{JoinBelowLogStart: true}}, adjust: func(o *Options) {
				o.Compacted, o.Unclean, o.LagMax, o.MinISR, o.SlowMessage = false, false, 2*time.Second, 1, 0.3
				o.VaultBytes, o.RetentionBytes = 2500, 0
				o.Rates = map[string]float64{"write": 200, "delete-records": 60, "elect-preferred": 30, "cut-link": 12, "crash-leader": 4}
			}}},
	}
}
