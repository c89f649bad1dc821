package cluster

import (
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/sim/kernel"
)

// System implements sim.System for one replicated cluster.
type System struct{}

// Profiles lists the system's profiles.
func (System) Profiles() []string { return slices.Sorted(maps.Keys(clusterProfiles)) }

// Mutations lists the rules that the system can disable.
func (System) Mutations() []*kernel.Mutation { return append(clusterMutations(), stallMutation()) }

// Build draws a run's options and plan and creates its world.
func (System) Build(s kernel.Spec) (*kernel.Simulation, error) {
	m, ok := kernel.ChangeOf[Mutation](s.Mutation)
	if !ok {
		return nil, fmt.Errorf("mutation %s is for the profiles of the mirror", s.Mutation.Name)
	}
	o, err := Swarm(s.Seed, s.Profile)
	if err != nil {
		return nil, err
	}
	if m.adjust != nil {
		m.adjust(&o)
	}
	plan := clusterActions.Plan(s.Seed, o.Rates, o.Length)
	w := newStandalone(s.Seed, &o, m, s.Story)
	return &kernel.Simulation{Kernel: w.Kernel, World: w, Options: &o, Plan: plan}, nil
}

// Probes lists the rare branches that a long search of a profile must reach.
func (System) Probes(profile string) []string {
	out := append(kernel.CodeProbes(false), knownClusterProbes...)
	switch profile {
	case "cluster-txn":
		out = append(out, knownTxnProbes...)
	case "cluster-starts":
		out = append(out, "broker says: serving the most recently written partitions while the others are opened")
	case "cluster-stalls":
		return []string{"stall: a node has withdrawn", "broker says: the node makes progress again"}
	case "cluster-share":
		out = append(out, "share: the last delivery of a record")
	case "cluster-txn-deletes":
		out = append(append(out, knownTxnProbes...), "transaction: a late batch is answered TRANSACTION_ABORTABLE", "transaction: a reader's position was deleted")
	case "cluster-txn-compacted":
		out = append(append(out, knownTxnProbes...), "compaction: transactions are judged for their keys")
	case "cluster-txn-offsets", "cluster-txn-unclean":
		out = append(append(out, knownTxnProbes...), knownTxnOffsetProbes...)
	}
	return out
}

// knownClusterProbes are those of the system of brokers. What a broker says is a
// line of its log: the branch that writes it was reached.
var knownClusterProbes = []string{
	"broker: log dir offline", "broker: slow shard", "broker: starved task",
	"broker says: ISR change proposed", "broker says: the outcome of an ISR change is unknown; waiting for the metadata",
	"broker says: fetch from a leader failed", "broker says: fetching from a leader again", "broker says: leaders could not be moved before the shutdown",
	"broker says: leaders moved", "broker says: log truncated to match the leader", "broker says: log dir goes offline", "broker says: log recovered",
	"broker says: partition can't be served", "broker says: cannot replicate the partition from its leader; retrying",
	"broker says: the registration can't be renewed", "broker says: the registration has expired; registering again", "broker says: this broker is the controller",
	"broker says: unclean election: records may be lost", "broker says: directory of a partition no longer assigned to this node was set aside",
	"consumer: truncated",
	"disk: crash before a create", "disk: crash before a mkdir", "disk: crash before a remove", "disk: crash before a rename", "disk: crash before a sync",
	"disk: crash before a sync folder", "disk: crash before a truncate", "disk: crash before a write", "disk: full", "disk: power lost", "disk: process killed",
	"election: after a restore", "follower: log begins anew above its end", "follower: log start follows the leader's",
	"member: coordinator loads", "member: illegal generation", "member: out of range", "member: timed out",
	"operator: metadata recovered in place", "operator: metadata restored from a file", "operator: records deleted on every in-sync replica",
	"restore: a node starts that knew nothing newer", "restore: a node starts again on metadata that it found when it knew nothing newer", "vault: full, uncommitted records dropped",
	kernel.UncleanElection.Probe(), "end: replicas are equal", "follower: divergence", "network: message lost", "network: request timed out",
	"operator: topic made again", "election: recovery after a crash", "producer: begins anew", "producer: timed out",
	"producer: NOT_ENOUGH_REPLICAS", "producer: KAFKA_STORAGE_ERROR",
	"store: late transaction applied", "store: outcome unknown", "store: watch compacted", "store: watch lags",
}

// knownTxnProbes are those of clients' transactions.
var knownTxnProbes = []string{
	"broker says: a transaction's marker is older than its producer's batches", "broker says: transaction coordinator loaded its ids",
	"broker says: aborting a transaction that timed out",
	"end: a transaction is aborted", "end: a transaction is committed", "end: a transaction is open",
	"transaction: a batch of unknown fate", "transaction: coordinator loads", "transaction: request timed out",
	"transaction: the stable offset stands below the mark", "transaction: waits for the one before",
	"transaction: to be aborted: INVALID_TXN_STATE",
}

// knownTxnOffsetProbes are those of offsets in transactions.
var knownTxnOffsetProbes = []string{"transaction: an offset isn't stable yet", "transaction: an offset of unknown fate"}
