package status

import (
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/outcome"
	"tidemark/internal/core/types"
)

// ReturnRequest previews, starts or resumes a return to Apache Kafka.
type ReturnRequest struct {
	// Topics limits the return. Empty: all writable topics in the mirror's filter.
	Topics []string `json:"topics,omitempty"`
	// Append names topics whose records follow Kafka's unmirrored tail; "*" is all that need a choice.
	Append []string `json:"append,omitempty"`
	// Rebuild names topics to delete and recreate at Kafka.
	Rebuild []string `json:"rebuild,omitempty"`
	// Renumber names topics whose committed records get new, dense offsets at Kafka; "*" is all.
	Renumber []string `json:"renumber,omitempty"`
	// AllowExpiry names topics whose records Kafka may delete although this cluster would keep them; "*" is all.
	AllowExpiry []string `json:"allowExpiry,omitempty"`
	// Accept names the harmful differences that do not block the return.
	Accept []string `json:"accept,omitempty"`
	// To holds the bootstrap addresses of a Kafka cluster that replaces the mirror's source.
	To []string `json:"to,omitempty"`
	// Carry has "acls" to give Kafka this cluster's ACLs, "quotas" for its client quotas, and "changes" for the
	// deletions and the changes of ACLs and quotas since the failover.
	Carry []string `json:"carry,omitempty"`
	// AdminConfig holds client properties for writing. Empty: the mirror's.
	AdminConfig map[string]string `json:"adminConfig,omitempty"`
	// SourceConfig holds the mirror's client properties afterwards. Empty: unchanged.
	SourceConfig map[string]string `json:"sourceConfig,omitempty"`
	// ReplicationFactor is for topics new to Kafka. 0: its default, or the local one if that is higher and fits.
	ReplicationFactor int16 `json:"replicationFactor,omitempty"`
	// KeepBrokerSettings replays transactions through Kafka's coordinators.
	KeepBrokerSettings bool `json:"keepBrokerSettings,omitempty"`
	// CopyOnly keeps copying without fencing, until a request without it.
	CopyOnly bool `json:"copyOnly,omitempty"`
	// MoveClients takes running clients along, instead of waiting for the consumers to be stopped.
	// A route hook implies it, and it stays in force once it is set.
	MoveClients bool `json:"moveClients,omitempty"`
	// TimeoutMs bounds the time for which this cluster is fenced. 0: one minute.
	TimeoutMs types.Millis `json:"timeoutMs,omitempty"`
	// Plan is the preview's id, which a start or resume must quote. Only the preview's credentials, CopyOnly and TimeoutMs must be repeated.
	Plan string `json:"plan,omitempty"`
}

// ReturnPlan is the preview of a return.
type ReturnPlan struct {
	Mirror    string `json:"mirror"`
	ClusterID string `json:"clusterId"`
	// Plan is empty while there are blockers, or the topics are still mirrored.
	Plan string `json:"plan"`
	// Resumes is set if this is the plan of the return in progress.
	Resumes bool              `json:"resumes,omitempty"`
	Topics  []ReturnTopicPlan `json:"topics"`
	// Settings are the changes to Kafka's broker settings.
	Settings []meta.ReturnSetting `json:"settings,omitempty"`
	// Groups are those whose offsets move.
	Groups []string `json:"groups,omitempty"`
	// GroupEffects lists the offsets that skip or repeat records, and Kafka's present offsets in a tail.
	GroupEffects []meta.GroupEffect `json:"groupEffects,omitempty"`
	// MoveClients is set if running clients are taken along. Restarts lists the connected ones that cannot be.
	MoveClients bool            `json:"moveClients,omitempty"`
	Restarts    []ClientRestart `json:"restarts,omitempty"`
	// Hanging lists the open transactions at Kafka that no coordinator is known to end.
	Hanging  []HangingTransaction `json:"hanging,omitempty"`
	Blockers []string             `json:"blockers,omitempty"`
	// Waits has an element for each blocker that Kafka removes by itself.
	Waits []ReturnWait `json:"waits,omitempty"`
	// Message states the consequences.
	Message []string `json:"message,omitempty"`
	// Routine counts the last elements of Message that only explain how a return works.
	Routine int `json:"routine,omitempty"`
	// Grants are the kafka-acls.sh commands for the missing permissions.
	Grants      []string     `json:"grants,omitempty"`
	Differences []Difference `json:"differences,omitempty"`
	// Users are those to create at Kafka.
	Users []MissingUser `json:"users,omitempty"`
	// Difference is what the return changes at Kafka. It is absent while a topic has no mode.
	Difference *outcome.Difference `json:"difference,omitempty"`
	// Recommendation is present if topics need a choice, or there are changes to carry. It is the recommended plan.
	Recommendation *ReturnPlan `json:"recommendation,omitempty"`
	// Findings rank what the messages say.
	Findings []note.Note `json:"findings,omitempty"`
}

// MissingUser is a user of this cluster that Kafka is not known to have.
type MissingUser struct {
	Name string `json:"name"`
	// Mechanisms are those of its SCRAM credentials that Kafka lacks. It is empty for a user whom only ACLs or quotas name.
	Mechanisms []string `json:"mechanisms,omitempty"`
	// Commands create the credentials, once PASSWORD is replaced.
	Commands []string `json:"commands,omitempty"`
}

// Difference is something that only one of the two clusters has.
type Difference struct {
	// Kind is acl, quota, user or topic.
	Kind string `json:"kind"`
	Name string `json:"name"`
	// OnlyAt is here or kafka.
	OnlyAt string `json:"onlyAt"`
	// Effect says what holds after the return.
	Effect string `json:"effect"`
}

// What a return does about a hanging transaction.
const (
	HangingAborted  = "abort"
	HangingDeleted  = "delete"   // with its topic, in a rebuild
	HangingManual   = "manual"   // nothing, because it may not abort it
	HangingUnproven = "unproven" // nothing, because it may be alive
)

// HangingTransaction is open in one partition at Kafka.
type HangingTransaction struct {
	Topic       string           `json:"topic"`
	Partition   int32            `json:"partition"`
	Producer    types.ProducerID `json:"producerId"`
	Epoch       int16            `json:"producerEpoch"`
	FirstOffset types.Offset     `json:"firstOffset"`
	// TransactionalID and State are what its coordinator reports, if there is one.
	TransactionalID string `json:"transactionalId,omitempty"`
	State           string `json:"state,omitempty"`
	// Action is abort, delete, manual or unproven. For the last two, Command aborts it.
	Action  string `json:"action"`
	Command string `json:"command,omitempty"`
}

// ClientRestart is a connected client that will not continue at Kafka by itself.
type ClientRestart struct {
	ClientID string `json:"clientId"`
	Host     string `json:"host"`
	Software string `json:"software,omitempty"`
	// Reason is TRANSACTIONAL, SEQUENCE_GAP, NEW_TOPIC_ID, LOWER_OFFSETS or NOT_FETCHING.
	Reason string `json:"reason"`
}

// ReturnWait is something that a crash has left at Kafka and that times out there.
type ReturnWait struct {
	For string `json:"for"`
	// ExpectedMs is the longest that it should take, or 0 if that is unknown.
	ExpectedMs types.Millis `json:"expectedMs"`
}

// ReturnTopicPlan is the preview of one topic.
type ReturnTopicPlan struct {
	Topic string `json:"topic"`
	// Mode is continue, create, append or rebuild, or empty if the operator must choose.
	Mode string `json:"mode"`
	// Renumber is set if the records get new offsets.
	Renumber bool `json:"renumber,omitempty"`
	// Recommended is append or rebuild for a topic whose mode the request left open, and Why the reason.
	Recommended string `json:"recommended,omitempty"`
	Why         string `json:"why,omitempty"`
	// Replay is all, part, none or review: how much of the tail that a rebuild deletes is to be replayed.
	Replay     string `json:"replay,omitempty"`
	Partitions int    `json:"partitions"`
	Compacted  bool   `json:"compacted,omitempty"`
	// Records and Bytes are the backlog.
	Records int64 `json:"records"`
	Bytes   int64 `json:"bytes"`
	// Gaps counts the offsets that compaction has emptied.
	Gaps int64 `json:"gaps"`
	// TailRecords counts the records that only Kafka has.
	TailRecords int64 `json:"tailRecords"`
	// DueRecords counts the records that retention has already passed, and that Kafka may delete at once.
	DueRecords int64                `json:"dueRecords,omitempty"`
	Settings   []meta.ReturnSetting `json:"settings,omitempty"`
}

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
	// CaughtUp is set while the copy keeps up with the clients.
	CaughtUp  bool         `json:"caughtUp,omitempty"`
	CopyOnly  bool         `json:"copyOnly,omitempty"`
	StartedAt types.Millis `json:"startedAt"`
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
	// Unrecovered lists the tails that a finished return deleted at Kafka, and that are only in the vault.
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
	// For a return, it lists the tails whose replay has left out records with keys that may have been deleted.
	Replayed []SavedTail `json:"replayed,omitempty"`
	// Skipped lists the parts of tails that stay at Kafka, that groups have skipped, and that have not been delivered.
	Skipped []SavedTail `json:"skipped,omitempty"`
	// Displaced lists the entries with returned records that Kafka has lost before they were mirrored again, or has
	// dropped because a broker with a truncated tail has won an unclean election.
	Displaced []SavedTail `json:"displaced,omitempty"`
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
	// OffsetMap is absent if offsets are equal on both sides, or renumbered.
	OffsetMap []meta.OffsetShift `json:"offsetMap,omitempty"`
	Error     string             `json:"error,omitempty"`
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
	// Compacted is set for a skipped tail of a compacted topic.
	Compacted bool `json:"compacted,omitempty"`
	// Divergence tells a replay which records at Kafka are newer. It is absent if that is unknown.
	Divergence *meta.Divergence `json:"divergence,omitempty"`
	// ReturnEnd is the offset up to which the return has written the partition at Kafka.
	ReturnEnd types.Offset `json:"returnEnd,omitempty"`
	// RewrittenProducers are the ids of the producers whose records a return's replay leaves out.
	RewrittenProducers []types.ProducerID `json:"rewrittenProducers,omitempty"`
}

// UnfenceRequest removes the ACL fence that a switchover left at a Kafka source.
type UnfenceRequest struct {
	// AdminConfig holds client properties that may alter ACLs. Empty: the mirror's.
	AdminConfig map[string]string `json:"adminConfig,omitempty"`
	DryRun      bool              `json:"dryRun,omitempty"`
}

// IsDeliverable reports whether a skipped tail can be appended again.
func (t ReturnTopicPlan) IsDeliverable() bool {
	return t.Mode == meta.ModeAppend && t.TailRecords > 0
}
