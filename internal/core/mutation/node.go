package mutation

// Node disables rules anywhere in a node. K is log.Keeper, which core cannot import.
type Node[K any] struct {
	Log      Log
	Follower Follower
	Leader   Leader
	// NoLeaseFence (R10): a broker serves on although its lease may be over.
	NoLeaseFence bool
	// DeletesWithoutLease (R10): a node whose lease may be over still removes records.
	DeletesWithoutLease bool
	// WithdrawsForSyncs (R10): slow syncs make a broker give up its registration.
	WithdrawsForSyncs bool
	// KeepsEpoch (R10): who led before it was restarted goes on leading in that epoch.
	KeepsEpoch bool
	// UnknownIsRefused (R8): a write of unknown outcome is taken for one that didn't happen.
	UnknownIsRefused bool
	// DeleteAtOnce (KIP-107): a deletion of records is done once the leader has made it.
	DeleteAtOnce bool
	// VolatileLogStart (R32): a deletion of records is acknowledged before the log start is checkpointed.
	VolatileLogStart bool
	// TrustOldMetadata (R19): a node starts on metadata older than what its folders have followed.
	TrustOldMetadata bool
	// IgnoreNodeRecord (R35): a node starts although the metadata has lost its last registration.
	IgnoreNodeRecord bool
	// TrustOutsiderStart (R28): a follower deletes the records that a leader from outside the ISR and ELR may never have had.
	TrustOutsiderStart bool
	// TrustEpochs (R26): a follower's last batch isn't compared with its leader's.
	TrustEpochs bool
	// NoTxnGuards (KIP-890): the first batch of a transaction is taken whatever its coordinator was asked before.
	NoTxnGuards bool
	// GapsAtOnce (R34): the first batch after a sequence gap is accepted without a retry.
	GapsAtOnce bool
	Groups     GroupCoordinator
	Txns       TxnCoordinator
	Sessions   FetchSessions
	Mirrors    Mirroring[K]
}

// Mirroring disables rules of mirroring anywhere in a node. K is as in Node.
type Mirroring[K any] struct {
	Mirror MirrorDriver
	// FirstCut is R19's, at brokers that don't lead the mirror.
	FirstCut Timeline
	// FirstCutInSync (R19): only in-sync replicas make their first cut.
	FirstCutInSync bool
	// NoCutBeforeLeading (R19): a leader that clients write to serves without its first cut.
	NoCutBeforeLeading bool
	// GroupsStay: a cut lowers no group's committed offset.
	GroupsStay bool
	// CutsUnawaited: clients are answered before committed offsets have followed a cut.
	CutsUnawaited bool
	// Keeper, if not nil, takes the vault's place at the logs.
	Keeper func(vault K) K
}

// FirstCutFor returns the truncation rules that are disabled for a replica in the given role.
func (m Mirroring[K]) FirstCutFor(inISR, leading bool) Timeline {
	if m.FirstCutInSync && !inISR || m.NoCutBeforeLeading && leading {
		return Timeline{NoCut: true}
	}
	return m.FirstCut
}
