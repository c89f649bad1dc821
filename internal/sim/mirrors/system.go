package mirrors

import (
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/sim/kernel"
)

// System implements sim.System for clusters that mirror each other.
type System struct{}

// Profiles lists the system's profiles.
func (System) Profiles() []string {
	return slices.Concat(slices.Sorted(maps.Keys(mirrorsProfiles)), []string{batchesProfile}, slices.Sorted(maps.Keys(standbyProfiles)))
}

// Mutations lists the rules that the system can disable.
func (System) Mutations() []*kernel.Mutation {
	return slices.Concat(mirrorsMutations(), []*kernel.Mutation{rangeMutation(), relaxMutation(), byNameMutation(),
		outageMutation(), staleMutation(), completionMutation(), guestMutation()}, rewindMutations(),
		drillMutations(), adoptionMutations(), twoPhaseMutations(), standbyMutations(),
		replacedMutations())
}

// Build draws a run's options and plan and creates its world.
func (System) Build(s kernel.Spec) (*kernel.Simulation, error) {
	m, ok := kernel.ChangeOf[mutation](s.Mutation)
	if !ok {
		return nil, fmt.Errorf("mutation %s is not for the profiles of several clusters", s.Mutation.Name)
	}
	o, err := Swarm(s.Seed, s.Profile)
	if err != nil {
		return nil, err
	}
	if m.adjust != nil {
		m.adjust(&o)
	}
	plan := mirrorsActions.Plan(s.Seed, o.Rates, o.Length)
	w := newMirrors(s.Seed, &o, m, s.Story)
	return &kernel.Simulation{Kernel: w.k, World: w, Options: &o, Plan: plan}, nil
}

// Probes lists the rare branches that a long search of a profile must reach.
func (System) Probes(profile string) []string {
	if standbyProfiles[profile] != nil {
		return append(kernel.CodeProbes(true), knownStandbyProbes...)
	}
	switch profile {
	case "mirrors-drills":
		return knownDrillProbes
	case "mirrors-adopt":
		return knownAdoptionProbes
	case "mirrors-two-phase":
		return knownTwoPhaseProbes
	case "mirrors-relax":
		return []string{probeRestored}
	case outageProfile:
		return []string{probeOffsetsKept, "promotion: judged for its transactions"}
	case staleProfile:
		return []string{probeLaterIsKept, probeCompleted, "promotion: judged for its transactions"}
	case rewindProfile:
		return []string{probeSetBack, probeRestart, probeChoice, probeLocal}
	case guestProfile:
		return []string{probeLogKept, probeKeptAgain, probeRolledBack}
	case "mirrors-txn":
		return knownCutProbes
	case "mirrors-switch-txn":
		return knownCrossingProbes
	}
	return nil
}

// knownStandbyProbes are the branches of the profiles with one standby, in which its past defects lay.
var knownStandbyProbes = []string{
	"broker says: event FAILED", "broker says: event GAP_ACCEPTED", "broker says: event LOG_RESET", "broker says: event REALIGNED", "broker says: event RECOVERED",
	"broker says: log truncated during recovery", "broker says: partition can't be opened", "broker says: retention removed segments",
	"broker says: the registration has expired; registering again", "broker says: transactions left open at the promotion were aborted",
	"disk: crash before a create", "disk: crash before a mkdir", "disk: crash before a remove", "disk: crash before a rename", "disk: crash before a sync",
	"disk: crash before a sync folder", "disk: crash before a truncate", "disk: crash before a write", "disk: full", "disk: power lost", "disk: process killed",
	"end: mirror equals its source", "end: mirror stays FAILED, SOURCE_REWRITTEN", "end: mirror stays FAILED, TOPIC_ID_MISMATCH", "promotion",
	"source: contradicts its batches", "source: look at a deposed leader", "source: unclean election", "source: unsynced tail lost",
	"store: late transaction applied", "store: outcome unknown", "store: watch compacted", "store: watch lags",
}

// knownDrillProbes are those of drills.
var knownDrillProbes = []string{
	"action: drill", "action: drill-delete", "action: drill-write", "broker says: removing the fork of a failed drill",
	"drill: a fork is there", "verb: drill done", "verb: drill-delete done",
}

// knownCutProbes are those of failovers at a consistent cut.
var knownCutProbes = []string{
	"action: failover-consistent", "promotion: at a consistent cut below the log end", "promotion: judged for its transactions",
}

// knownCrossingProbes are those of transactions that go through switchovers.
var knownCrossingProbes = []string{
	"action: txn-dies", "broker says: aborting a transaction: some of its partitions are fenced for a switchover",
	"end: a transaction is aborted", "end: a transaction is committed", "end: a transaction is open",
	"switchover: a marker passes the fence", "switchover: judged for its transactions", "switchover: ordered", "switchover: taken back",
}
