package kernel

// Exemption is a case in which a checker accepts what it otherwise rejects. Each use is counted
// as a probe, and each has a test that the checker still fails just outside it.
type Exemption string

// Exemptions that the replication rules permit.
const (
	UncleanElection        Exemption = "an unclean election ends earlier guarantees"
	LostInCrash            Exemption = "all in-sync replicas lost records in a crash"
	LostInRestore          Exemption = "a metadata restore found no replica with all records"
	UnsyncedAtPowerLoss    Exemption = "unsynced records are gone after a power loss"
	DroppedByFullVault     Exemption = "a full vault dropped records"
	DeposedLeader          Exemption = "a former leader's acknowledgement or read no longer counts"
	ExpiredRegistration    Exemption = "a broker acts just after its registration expired"
	WrittenBeforeCrash     Exemption = "a batch is first seen after its writer crashed"
	WrittenAtRoleChange    Exemption = "a leader's batch is first seen while its role changes"
	RemovedByCompaction    Exemption = "compaction removed an aborted or acknowledged batch"
	LogStartLowered        Exemption = "a log start falls after an unclean election"
	PositionInvalidated    Exemption = "a consumer's position was truncated, deleted or compacted"
	TransactionLost        Exemption = "an unclean election took part of a transaction or its state"
	ProducerEpochReused    Exemption = "a producer epoch is assigned again after an unclean election"
	TransactionNeverEnds   Exemption = "a transaction stays open after an unclean election"
	CommitUnreplicated     Exemption = "after a restart, a transaction is read before its commit marker is replicated"
	MemberEpochReused      Exemption = "a member rejoins in a reused epoch after an unclean election"
	AboveFailoverPoint     Exemption = "a consistent failover gave the record up"
	RestoredFromVault      Exemption = "an abandoned failback restored the batch from the vault"
	GapAccepted            Exemption = "an operator or an adoption accepted a gap"
	TruncatedLikeItsSource Exemption = "a mirror truncates its own records because its source lost them"
)

// Exemptions for a known defect: a node that took no part in the lost changes cannot detect a rollback of the metadata.
const (
	RollbackUndetected Exemption = "known defect: a node that missed the lost changes starts on rolled-back metadata"
	LeaderEpochReused  Exemption = "known defect: a leader epoch is assigned again after a rollback"
)

// DeliveredByFormerLeader is an exemption for a known defect: a leader without its lease acquires from its own state.
const DeliveredByFormerLeader Exemption = "known defect: a former leader delivers a share group's acknowledged record"

// Probe is the name of the exemption's counter.
func (e Exemption) Probe() string { return "exemption: " + string(e) }

// Exempts returns applies, and counts a use of the exemption if it is true.
func (k *Kernel) Exempts(e Exemption, applies bool) bool {
	if applies {
		k.Probe(e.Probe())
	}
	return applies
}
