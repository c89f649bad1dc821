package control

import (
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

// ElectedRecovered means that every in-sync and eligible replica restarted after a crash,
// and the best surviving log leads (R11). Only records that all of them lost are missing.
const ElectedRecovered ElectionKind = "recovered"

// holders lists the replicas that had every committed record, in order of preference.
func holders(r *meta.PartitionRecord) []types.BrokerID {
	elr := r.ELRIDs()
	return slices.DeleteFunc(slices.Clone(r.Replicas), func(id types.BrokerID) bool {
		return !r.InISR(id) && !slices.Contains(elr, id)
	})
}

// holdersAreBack reports whether every in-sync and eligible replica is registered.
func holdersAreBack(image *meta.Image, r *meta.PartitionRecord) bool {
	ids := holders(r)
	return len(ids) > 0 && len(registeredOf(image, ids)) == len(ids)
}

// recoverCrashed chooses a leader once every holder has reported a readable log.
//
// Another replica may have kept more than the holders: one that restarts first is removed
// from the ISR while the others' registrations have not expired. It leads only if its log
// contains the best holder's. A higher epoch alone proves nothing, because it can belong to
// an uncommitted tail that conflicts with records committed later.
func recoverCrashed(image *meta.Image, p *meta.Partition, policy Policy) (meta.ISRMember, bool) {
	if !holdersAreBack(image, p.Record) {
		return meta.ISRMember{}, false
	}
	candidates := registeredOf(image, holders(p.Record))
	for _, m := range candidates {
		if log, ok := reportOf(image, p, m); !ok || log.Offline {
			return meta.ISRMember{}, false
		}
	}
	holder, _ := best(image, p, candidates, false)
	required, _ := reportOf(image, p, holder)
	for _, m := range registeredOf(image, p.Record.Replicas) {
		log, ok := reportOf(image, p, m)
		switch readable := ok && !log.Offline; {
		case !readable && (policy.Impatient == nil || !policy.Impatient(p.ID)):
			return meta.ISRMember{}, false
		case readable && extends(log, required):
			candidates = append(candidates, m)
		}
	}
	return best(image, p, candidates, false)
}

// extends reports whether log has everything that prefix has, and more.
func extends(log, prefix meta.LogReport) bool {
	if log.LogEnd <= prefix.LogEnd {
		return false
	}
	return prefix.LastEpoch == types.NoLeaderEpoch || prefix.LastEpoch == log.LastEpoch ||
		slices.ContainsFunc(log.Earlier, func(e meta.EpochEnd) bool { return e.Epoch == prefix.LastEpoch && e.End >= prefix.LogEnd })
}
