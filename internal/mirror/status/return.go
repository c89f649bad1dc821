package status

import (
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/fate"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/returnplan/returnapi"
	"tidemark/internal/core/types"
)

// The request and the preview of a return are the planner's types.
type (
	ReturnRequest      = returnapi.ReturnRequest
	ReturnPlan         = returnapi.ReturnPlan
	ReturnTopicPlan    = returnapi.ReturnTopicPlan
	ReturnWait         = returnapi.ReturnWait
	MissingUser        = returnapi.MissingUser
	Difference         = returnapi.Difference
	HangingTransaction = returnapi.HangingTransaction
	ClientRestart      = returnapi.ClientRestart
)

// ReturnStatus is the progress or result of a mirror's newest return.
type ReturnStatus struct {
	Mirror    string `json:"mirror"`
	ClusterID string `json:"clusterId"`
	// Bootstrap holds Kafka's addresses.
	Bootstrap []string `json:"bootstrap,omitempty"`
	Plan      string   `json:"plan"`
	// Phase is saving, preparing, copying, verifying, draining, restoring, mirroring, done, aborting or aborted.
	Phase meta.ReturnPhase `json:"phase"`
	// Halted says why the return stopped. Start it again to resume, or abort it.
	Halted string `json:"halted,omitempty"`
	// HaltCode is the kind of that cause.
	HaltCode string `json:"haltCode,omitempty"`
	// Unfinished lists the restored topics whose retention and compaction are still off.
	Unfinished []string `json:"unfinished,omitempty"`
	// Incomplete lists the topics that an aborted restore could neither put back nor delete.
	Incomplete []string `json:"incomplete,omitempty"`
	// Waiting says what the return is waiting for or retrying.
	Waiting string `json:"waiting,omitempty"`
	// Behind is set while the backlog grows. It says what to do.
	Behind string `json:"behind,omitempty"`
	// Backlog is present during the copy, once every partition has been measured.
	Backlog *ReturnBacklog `json:"backlog,omitempty"`
	// CaughtUp is set while the copy keeps up with the clients.
	CaughtUp  bool         `json:"caughtUp,omitempty"`
	CopyOnly  bool         `json:"copyOnly,omitempty"`
	StartedAt types.Millis `json:"startedAt"`
	// Follower is set if Kafka has begun to follow while the topics were mirrored.
	Follower bool `json:"follower,omitempty"`
	// PauseMs is the time from the fence until Kafka was ready for clients.
	PauseMs types.Millis `json:"pauseMs,omitempty"`
	// Total, Copied and Verified count offsets.
	Total    int64 `json:"total"`
	Copied   int64 `json:"copied"`
	Verified int64 `json:"verified"`
	// Records counts the records that were read back and found equal.
	Records    int64            `json:"records"`
	Groups     int              `json:"groups"`
	Partitions []ReturnProgress `json:"partitions"`
	// GroupEffects are those of the plan.
	GroupEffects []meta.GroupEffect `json:"groupEffects,omitempty"`
	Message      []string           `json:"message,omitempty"`
	// Review has all of the mirror's waiting records. It is absent if none wait, and the vault has nothing of the incident.
	Review *Review `json:"review,omitempty"`
	// Unrecovered lists the tails that a finished return has left to a replay.
	Unrecovered []SavedTail `json:"unrecovered,omitempty"`
	// ToReview lists the entries with other records that it deleted, such as expired ones.
	// Unsearched says why either list may be incomplete.
	ToReview   []SavedTail `json:"toReview,omitempty"`
	Unsearched string      `json:"unsearched,omitempty"`
	// Rewritten lists the deleted tails that are output of exactly-once applications, and Withheld those whose
	// replay might double records for another reason. Neither is in Unrecovered.
	Rewritten []SavedTail `json:"rewritten,omitempty"`
	Withheld  []SavedTail `json:"withheld,omitempty"`
	// Replayed lists the entries of a restore that have been replayed. A restore uses the lists above for the records that it
	// has removed. From is then the offset from which they count as newer, including transactions that end there or later.
	// For a return, it lists the tails whose replay has left out exactly-once output, or keys that may have been deleted.
	Replayed []SavedTail `json:"replayed,omitempty"`
	// Displaced lists the entries with returned records that Kafka has lost before they were mirrored again, or has
	// dropped because a broker with a truncated tail has won an unclean election.
	Displaced []SavedTail `json:"displaced,omitempty"`
	// Owed lists the mirror's other open vault entries, which the replay of this operation does not cover.
	Owed []OwedEntry `json:"owed,omitempty"`
	// Unadvised is set if the plan does not say for every tail in Unrecovered whether applications write it again.
	Unadvised bool `json:"unadvised,omitempty"`
	// Secured is set if Kafka's addresses need TLS or SASL.
	Secured bool `json:"secured,omitempty"`
	// MovedClients is set if a finished return took running clients along.
	MovedClients bool `json:"movedClients,omitempty"`
	// Stranded names the clients that still use the returned topics here. RouteError is set if the hook has not moved the addresses.
	Stranded   []string `json:"stranded,omitempty"`
	RouteError string   `json:"routeError,omitempty"`
	// Findings rank what the messages say.
	Findings []note.Note `json:"findings,omitempty"`
}

// ReturnProgress is one partition of a return, in Kafka's offsets.
type ReturnProgress struct {
	Topic     string       `json:"topic"`
	Partition int32        `json:"partition"`
	Mode      string       `json:"mode"`
	Begin     types.Offset `json:"begin"`
	Copied    types.Offset `json:"copied"`
	Verified  types.Offset `json:"verified"`
	End       types.Offset `json:"end"`
	// Renumber is set if the records get new offsets. Until the copy ends, the offsets above then include those left out.
	Renumber bool `json:"renumber,omitempty"`
	// RenumberedFrom is the local offset from which they do.
	RenumberedFrom types.Offset `json:"renumberedFrom,omitempty"`
	Error          string       `json:"error,omitempty"`
}

// ReturnAbort aborts a return.
type ReturnAbort struct {
	// AdminConfig replaces the client properties for writing.
	AdminConfig map[string]string `json:"adminConfig,omitempty"`
	// Force does not contact Kafka, and lists what remains changed there.
	Force bool `json:"force,omitempty"`
}

// SaveTailRequest saves the records that only the old source has.
type SaveTailRequest struct {
	Topics []string `json:"topics,omitempty"`
	DryRun bool     `json:"dryRun,omitempty"`
}

// SavedTails lists the partitions that have an unmirrored tail.
type SavedTails struct {
	Tails   []SavedTail `json:"tails"`
	Message []string    `json:"message,omitempty"`
}

// SavedTail is one partition's unmirrored tail.
type SavedTail struct {
	Topic     string       `json:"topic"`
	Partition int32        `json:"partition"`
	From      types.Offset `json:"from"`
	To        types.Offset `json:"to"`
	Records   int64        `json:"records"`
	// Entry is the vault entry; absent in a dry run.
	Entry string `json:"entry,omitempty"`
	// Truncated is set if the tail was removed from Kafka's files before the return.
	Truncated bool `json:"truncated,omitempty"`
	// Kept is set if an append has left the tail at Kafka, and has moved groups past it. A replay appends it again.
	Kept bool `json:"kept,omitempty"`
	// Divergence tells a replay which records at Kafka are newer. It is absent if that is unknown.
	Divergence *meta.Divergence `json:"divergence,omitempty"`
	// Repartitioned is set if the records were in a topic with another number of partitions than the present one, so that
	// a replay places them by their keys. It has the Divergence of each present partition.
	Repartitioned []meta.Divergence `json:"repartitioned,omitempty"`
	// Generation orders the topics of one name whose records a restore has removed. It is 0 for the restored one.
	Generation int `json:"generation,omitempty"`
	// KeyPartitions is the topic's partition count before its tail or at the restored time, or 0 if that is unknown. With
	// any other count, newer records with the same keys can be in other partitions.
	KeyPartitions int32 `json:"keyPartitions,omitempty"`
	// Siblings has the Divergence of each partition, if the topic had another count at the return.
	Siblings []meta.Divergence `json:"siblings,omitempty"`
	// ReturnEnd is the offset up to which the return has written the partition at Kafka.
	ReturnEnd types.Offset `json:"returnEnd,omitempty"`
	// RewrittenProducers are the ids of the producers whose records a return's replay leaves out.
	RewrittenProducers []types.ProducerID `json:"rewrittenProducers,omitempty"`
	// OwnTransactions are those of their transactions that have consumed nothing, and are replayed.
	OwnTransactions []meta.Transactions `json:"ownTransactions,omitempty"`
}

// Why the records of an OwedEntry are missing.
const (
	OwedLostAtSource   = returnapi.WaitsLost
	OwedLeftOver       = returnapi.LeftOver
	OwedAborted        = returnapi.Aborted
	OwedNoCopy         = returnapi.WaitsNoCopy
	OwedPartlyReplayed = returnapi.WaitsPartly
	OwedConsistent     = returnapi.WaitsConsistent
	OwedUnmirrored     = returnapi.WaitsUnmirrored
	OwedDeletedTopic   = returnapi.WaitsDeletedTopic
)

// The operations whose status can offer the replay of an OwedEntry.
const (
	OfferedByReturn  = fate.ByReturn
	OfferedByRestore = fate.ByRestore
)

// OwedEntry is a vault entry with records that applications are missing.
type OwedEntry struct {
	Entry     string `json:"entry"`
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Records   int64  `json:"records"`
	// Reason is lost-at-source, left-over (by an earlier return or restore), no-copy (no node can read it),
	// aborted-return, partly-replayed, consistent-failover (which has truncated them)
	// deleted-topic (the tail of a topic that was deleted here) or unmirrored (a tail that no return has dealt with).
	Reason string `json:"reason"`
	// OfferedBy is set if the status of the newest return or restore has the entry, with better advice than Reason's.
	OfferedBy string `json:"-"`
}

// UnfenceRequest removes the fence that a switchover left at a Kafka source.
type UnfenceRequest struct {
	// AdminConfig holds client properties that may alter ACLs. Empty: the mirror's.
	AdminConfig map[string]string `json:"adminConfig,omitempty"`
	DryRun      bool              `json:"dryRun,omitempty"`
}
