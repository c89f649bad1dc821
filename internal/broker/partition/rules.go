package partition

import (
	"tidemark/internal/broker/api"
	"tidemark/internal/broker/coordinator"
	"tidemark/internal/broker/coordinator/transactions"
	"tidemark/internal/broker/mirror"
	"tidemark/internal/core/replica"
	"tidemark/internal/core/timeline"
	"tidemark/internal/log"
)

// Rules are rules that the simulator switches off, to see that its checks find it.
type Rules struct {
	Log      log.Rules
	Follower replica.Rules
	Leader   replica.LeaderRules
	// NoLeaseFence (R10): a broker serves on although its lease may be over.
	NoLeaseFence bool
	// KeepsEpoch (R10): who led before it was restarted goes on leading in that epoch.
	KeepsEpoch bool
	// UnknownIsRefused (R8): a write of unknown outcome is taken for one that didn't happen.
	UnknownIsRefused bool
	// DeleteAtOnce (KIP-107): a deletion of records is done once the leader has made it.
	DeleteAtOnce bool
	// TrustOldMetadata (R19): a node starts on metadata older than what its folders have followed.
	TrustOldMetadata bool
	// TrustEpochs (R26): a follower's last batch isn't compared with its leader's.
	TrustEpochs bool
	// NoTxnGuards (KIP-890): the first batch of a transaction is taken whatever its coordinator was asked before.
	NoTxnGuards bool
	Groups      coordinator.Rules
	Txns        transactions.Rules
	Sessions    api.SessionRules
	Mirrors     MirrorRules
}

// MirrorRules are rules of mirroring that the simulator switches off.
type MirrorRules struct {
	Mirror mirror.Rules
	// FirstCut is R19's, at brokers that don't lead the mirror.
	FirstCut timeline.Rules
	// FirstCutInSync (R19): only in-sync replicas make their first cut.
	FirstCutInSync bool
	// NoCutBeforeLeading (R19): a leader that clients write to serves without its first cut.
	NoCutBeforeLeading bool
	// GroupsStay (DESIGN §6.3): a cut lowers no group's committed offset.
	GroupsStay bool
	// CutsUnawaited (DESIGN §6.3): clients are answered before committed offsets have followed a cut.
	CutsUnawaited bool
	// Keeper, if not nil, takes the vault's place at the logs.
	Keeper func(vault log.Keeper) log.Keeper
}

// firstCutRules are all on but in tests of the rules themselves.
func (p *Partition) firstCutRules() timeline.Rules {
	r := p.env.rules.Mirrors
	switch {
	case p.env.firstCut != nil:
		return *p.env.firstCut
	case r.FirstCutInSync && !p.record.InISR(p.env.nodeID), r.NoCutBeforeLeading && p.leading:
		return timeline.Rules{NoCut: true}
	}
	return r.FirstCut
}
