package returnplan

import (
	"slices"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/clientinfo"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/returnplan/returnapi"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/transaction"
	"tidemark/internal/core/types"
)

// Facts is what has been read of both clusters. It holds no credentials, and can be stored as JSON.
//
// The same facts serve every request that selects the same topics and reaches Kafka in the same way.
type Facts struct {
	Now types.Millis
	// Nodes counts this cluster's running nodes.
	Nodes int
	// Early is set if the topics are still mirrored. The plan is then only a preview.
	Early bool
	// IsUpgrading is set while the cluster has the previous release's feature level.
	IsUpgrading bool `json:",omitempty"`
	// Running is set if the plan amends a return in progress.
	Running *Running `json:",omitempty"`
	Mirror  Mirror
	Kafka   Kafka
	// Topics are the selected ones, sorted.
	Topics []Topic
	// Skipped topics cannot be returned by this mirror, and Foreign ones belong to another. Kept ones are unused copies of
	// topics that Kafka had deleted, and Unselected ones are not in the request.
	Skipped, Foreign, Kept, Unselected []string
	// VaultRoom has the bytes that each node's vault can take, if it has a limit, and DiskFree those of its disk.
	VaultRoom, DiskFree map[types.BrokerID]int64

	Groups   Groups
	Clients  Clients
	Changes  Changes
	Security Security
	// Compatibility compares what the applications use with what Kafka offers.
	Compatibility Compatibility `json:",omitzero"`
	// Defaults are the broker defaults that Kafka should have, sorted.
	Defaults []Default
	// OnlyAtKafka has the topics in the mirror's filter that do not exist here.
	OnlyAtKafka Listing[string]
	// Took is how long the reading has taken, which a return repeats in several of its phases.
	Took types.Millis

	Known Known
}

// Failure is an error that does not end the planning. Code is Kafka's, if it has responded.
type Failure struct {
	Code errcode.Code
	Text string
	// IsRetried is set for an error from Kafka after which a copy repeats its request, because the cause can pass.
	IsRetried bool `json:",omitempty"`
}

// Is reports whether there was a failure with a code.
func (f *Failure) Is(code errcode.Code) bool { return f != nil && f.Code == code }

// Listing is a list that Kafka may not have given.
type Listing[T any] struct {
	Items []T
	// Failure is that of the first user who has tried. Unread is set if the other could not read the list either.
	Failure *Failure
	Unread  bool
}

// Mirror describes the mirror and its earlier operations.
type Mirror struct {
	Name, SourceClusterID string
	Want                  string
	// Fenced are the topics with a switchover's ACL fence at the source, sorted. HasFence is set while it stands.
	Fenced   []string
	HasFence bool
	// Limited are the topics that are fenced with a size limit, sorted.
	Limited []string `json:",omitempty"`
	// Unfenced are the topics that the old cluster of a migration still accepts writes to.
	Unfenced []string `json:",omitempty"`
	// Uncommitted are those in which it has an open transaction after a failover.
	Uncommitted []string `json:",omitempty"`
	// OffsetsAreConsistent is set if a consistent failover has covered the groups' offsets.
	OffsetsAreConsistent bool
	// StillMirrored are the topics that have not been failed over.
	StillMirrored []string
	// OtherReturns and Restores name the mirrors whose operations in progress conflict with this one.
	OtherReturns, Restores []string
	// Last is the previous return, and Earlier has the topics that aborted ones have written, sorted.
	Last    *meta.Return
	Earlier []meta.ReturnTopic
	// WasTruncated is set if `kafka truncate` has ever run, and Truncated has its reports since the last failover.
	WasTruncated bool
	Truncated    []meta.TruncatedBroker
	// MayHideMissed is set if those count replicas of other topics than the returned ones, and may have missed as many.
	MayHideMissed bool `json:",omitempty"`
	// User is the one with which the mirror reads Kafka afterwards. Denied has what it may not do, by topic.
	User         User
	Denied       map[string]Operations
	LoginFailure *Failure
}

// User is a user of Kafka. If IsGuessed is set, Kafka derives the principal from a certificate or a token.
type User struct {
	Principal string
	IsGuessed bool
}

// Operations is a list of Kafka's ACL operations.
type Operations []acl.Operation

// Has reports whether the list has an operation.
func (o Operations) Has(operation acl.Operation) bool { return slices.Contains(o, operation) }

// Kafka describes the cluster that a return or a restore writes to.
type Kafka struct {
	ClusterID string
	Brokers   int
	// IsTidemark is set if the source of a restore is not Apache Kafka.
	IsTidemark   bool
	HasZooKeeper bool `json:",omitempty"`
	// ShowsNoOperator is set if a return has looked for signs of Strimzi, and found none.
	ShowsNoOperator bool `json:",omitempty"`
	// User is the one who writes, and Denied what it may not do on the cluster.
	User   User
	Denied Operations
	// TakesMarkers is set if the user may write transaction markers.
	TakesMarkers bool
	// Access has every topic that the plan may touch, and Topics those that exist.
	Access map[string]Access
	Topics map[string]*KafkaTopic
}

// Access has what the user may not do with a topic, and where Kafka keeps it.
type Access struct {
	Denied Operations
	// Replicas is the replication factor, and Placement has the brokers of each partition.
	Replicas  int16
	Placement map[int32][]types.BrokerID
	InSync    []ReplicaCount
	// Offline names the partitions with a replica that is down. Kafka may not finish deleting those.
	Offline []string
}

// ReplicaCount counts the replicas of one of Kafka's partitions.
type ReplicaCount struct {
	Partition        int32
	InSync, Replicas int
}

// KafkaTopic is a topic that Kafka has.
type KafkaTopic struct {
	ID         types.TopicID
	Partitions int
	// Epochs has each partition's leader epoch.
	Epochs []types.LeaderEpoch `json:",omitempty"`
	// WithGuest are the partitions that have the temporary broker of a return as a replica.
	WithGuest []int32 `json:",omitempty"`
}

// Topic describes a topic of this cluster.
type Topic struct {
	Name string
	ID   types.TopicID
	// Promotions counts its failovers, and PromotedAt is the time that a plan stores for the last.
	Promotions int
	PromotedAt types.Millis
	// Compact, DeleteRetentionMs and MinCompactionLagMs are the settings in force, and BatchBytes the largest batch
	// that they allow. OwnKeys are the settings that the topic has itself.
	Compact                               bool
	DeleteRetentionMs, MinCompactionLagMs types.Millis
	BatchBytes                            int64
	OwnKeys                               []string
	// Original has what the standby did not copy from the source's topic.
	Original meta.OriginalTopic
	// HadOwnRetention is set if the standby had its own limits for it, even if they have been changed since.
	HadOwnRetention bool
	// WasShortened is set if its retention has been lowered since the failover, and then raised.
	WasShortened bool `json:",omitempty"`
	// WasMirrored is set if it was copied from Kafka's present topic, and IsRecreated if that is its predecessor.
	WasMirrored, IsRecreated bool
	// AddedInLag counts the failed-over partitions that Kafka may have added after the others' tails had begun.
	AddedInLag int32 `json:",omitempty"`
	Partitions []Partition
}

// Partition describes a partition of this cluster.
type Partition struct {
	// Failover is the last one, or nil. StartAtFailover is as from writeback.StartAtFailover.
	Failover        *meta.PromotionRecord
	StartAtFailover types.Offset
	// DeletedBelow is the offset of a DeleteRecords request since then, or 0.
	DeletedBelow types.Offset
	// WasEmptied is set if such a request was served at offset 0.
	WasEmptied bool `json:",omitempty"`
	// KeepsTombstones is set if the cleaner has kept every tombstone that was written since the failover.
	KeepsTombstones bool
	// WasMirrored is set if it was copied from Kafka's present topic.
	WasMirrored bool
	Replicas    []types.BrokerID
	Leader      types.BrokerID
	Epoch       types.LeaderEpoch `json:",omitempty"`
	// Lagging are the followers that are down or out of sync, and Down counts the replicas that are down.
	Lagging []types.BrokerID
	Down    int
	// Tails are those that `kafka truncate` has moved to the vault, oldest first.
	Tails []Tail
	// MayBeCompacted is set if it has left one of Kafka's replicas alone, whose cleaner may have reached the tail.
	MayBeCompacted bool
}

// Tail is a vault entry with records that were removed from Kafka's files at the offset Point.
type Tail struct {
	ID      string
	Point   types.Offset
	Writers writeback.TailWriters
	// Before counts the offsets below Point from which it has the beginnings of transactions.
	Before types.Offset `json:",omitempty"`
	// IsContested is set if another replica's tail has another leader epoch at one of its offsets.
	IsContested bool `json:",omitempty"`
}

// Groups describes the groups of both clusters.
type Groups struct {
	planrecord.Groups
	// ServesShares is set if share groups move, and Kafka serves them.
	ServesShares bool
	// UnservedStreams are the moving streams groups if Kafka lacks that protocol, and ChangedStreams those for which it
	// has another topology.
	UnservedStreams, ChangedStreams []string `json:",omitempty"`
	Settings                        GroupSettings
}

// GroupSettings has the configs that groups need at Kafka, and the reason for each group whose configs Kafka rejects.
type GroupSettings struct {
	Changes  []meta.GroupSetting
	Rejected map[string]*Failure
}

// Clients describes the applications that use this cluster, and how they would reach Kafka.
type Clients struct {
	// Connected were listed at the time At.
	Connected []clientinfo.Client
	At        types.Millis
	// FailedCommits are Kafka's transactions that this cluster has reported to their producers as failed.
	FailedCommits Listing[transaction.FailedCommit]
	// Move is set if the return takes running clients along.
	Move bool
	// HasHook is set if there is a route hook, and HookFailure if it cannot move the addresses to Kafka.
	HasHook     bool
	HookFailure *Failure
	// LacksAddresses is set if there is a hook, but no mirror.route.addresses.
	LacksAddresses bool `json:",omitempty"`
	// HaveLeftSource is set if the hook has moved the addresses here.
	HaveLeftSource bool `json:",omitempty"`
	// AreSentOn is set if this cluster tells its clients of addresses that the hook moves.
	AreSentOn bool
	// HookObstacle is why the cutover will not run the hook.
	HookObstacle string
	// StayWritable are the topics that stay here and keep this cluster from sending its clients on. Kept copies never
	// do, and CopiesInUse are those that stay although clients have written to them.
	StayWritable, CopiesInUse []string
	// UseTransactions is set if a transactional producer has ever run here. TwoPhase has the transactional ids of jobs
	// like Flink's.
	UseTransactions bool
	TwoPhase        Listing[string]
}

// Changes is what people have done here since the failover.
type Changes struct {
	// Topics have been deleted here, and not at Kafka. Hidden ones may not be described there.
	Topics Listing[meta.DeletedTopic]
	Hidden []string
	Groups DeletedGroups
	// ACLs are the added or removed ones within the mirror's filter, and ExcludedACLs the others. Both are sorted.
	ACLs, ExcludedACLs []acl.Binding
	// Quotas have their present values, sorted. A removed one is empty.
	Quotas []Quota
	// Users are the credentials that have been set or removed, as far as Kafka may differ.
	Users meta.Users `json:",omitzero"`
	// Unconfirmed are the users whose credentials have changed, and who may have a password at Kafka that Users leaves as it
	// is: one that Kafka does not list, or that of a user as whom this cluster's nodes authenticate.
	Unconfirmed []string `json:",omitempty"`
	// IsIncomplete is set if there were more changes than could be recorded.
	IsIncomplete bool
	// SaversNeeded is how many nodes must save what is deleted at Kafka.
	SaversNeeded int
}

// DeletedGroups has the groups and offsets that Kafka still has although they were deleted here, alone or with the
// predecessor of a recreated topic. Active are the groups with members at Kafka. All lists are sorted.
type DeletedGroups struct {
	Offsets []meta.RestoredOffset
	Groups  []string
	Active  map[string]bool
	Failure *Failure
}

// Security has the ACLs, quotas and users of both clusters.
type Security struct {
	// ACLs are those here. KafkaACLs are sorted, and leave out those of a fence. The return's user tries first to read
	// them and the quotas.
	ACLs      []ACL
	KafkaACLs Listing[ACL]
	// MayAllowEveryone is set unless Kafka is known to deny access to resources without ACLs.
	MayAllowEveryone bool
	// Quotas are those here that belong to this mirror.
	Quotas      []Quota
	KafkaQuotas Listing[Quota]
	// Users has those that only one cluster has, and MissingUsers those to create at Kafka.
	Users        Listing[returnapi.Difference]
	MissingUsers []returnapi.MissingUser
	// UsesScram is set if Kafka has a SCRAM credential, or accepts such a mechanism.
	UsesScram bool
	// SuperUsers are the principals in super.users here. Kafka does not disclose its own, which the manual puts there too.
	SuperUsers []string `json:",omitempty"`
	// BrokerCandidates are the changed users as whom Kafka's brokers could authenticate to each other.
	BrokerCandidates []string `json:",omitempty"`
	// UnlikelyBrokers would be among them if they had no ACLs.
	UnlikelyBrokers []string `json:",omitempty"`
}

// ACL is an ACL of either cluster.
type ACL struct {
	acl.Binding
	// IsExcluded is set if it is outside the mirror's filter, IsForeign if another mirror has copied it, and
	// IsOfFence if it is removed with the switchover's fence.
	IsExcluded, IsForeign, IsOfFence bool
}

// Quota is the value of one quota.
type Quota struct {
	meta.QuotaKey
	Value string
}

// Default is a broker default that applies here and that one of Kafka's brokers lacks.
type Default struct {
	Setting meta.ReturnSetting
	// TopicKey is the topic setting that it is the default of.
	TopicKey string
	// IsShared is set if it comes from another Kafka, and this one may have topics that never had it.
	IsShared bool
	// IsRejected is set if Kafka does not let the user set it, and DeletesSooner if it shortens a retention.
	IsRejected, DeletesSooner bool
	// Replaces describes the values that single brokers have.
	Replaces string
}
