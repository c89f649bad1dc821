// Package returnapi has the request and the preview of a return, as the HTTP API carries them.
package returnapi

import (
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/outcome"
	"tidemark/internal/core/types"
)

// The codes of the findings that the screens treat specially.
const (
	// Denied is the blocker of all missing permissions.
	Denied = "denied"
	// Early marks the preview of a return whose topics are still mirrored.
	Early = "early"
	// UseAdmin is the step that repeats a preview with other credentials.
	UseAdmin = "use-admin"
	// Deletes begins the codes of what a return deletes at Kafka because it was deleted here.
	Deletes = "deletes-"
	// Reordered counts the records of a tail that are older than another with the same key.
	Reordered = "reordered"
	// ChangesLeft names the changes that a return with NoCarry leaves out.
	ChangesLeft = "changes-left"
	// TooSlow says that the copy takes long, and what would be faster.
	TooSlow = "too-slow"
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
	// Deliver names topics whose unmirrored records are written here before the copy, if the plan removes them at Kafka
	// and they need no review; "*" is all. Empty: all, unless a job like Flink's has run here.
	Deliver []string `json:"deliver,omitempty"`
	// SkipFence returns to a new cluster although the old one still accepts writes.
	SkipFence bool `json:"noFence,omitempty"`
	// NoDeliver leaves all of those records in the vault.
	NoDeliver bool `json:"noDeliver,omitempty"`
	// AnyOrder delivers the others too.
	AnyOrder bool `json:"anyOrder,omitempty"`
	// AllowExpiry names topics whose records Kafka may delete although this cluster would keep them; "*" is all.
	AllowExpiry []string `json:"allowExpiry,omitempty"`
	// Accept names the harmful differences that do not block the return.
	Accept []string `json:"accept,omitempty"`
	// To holds the bootstrap addresses of a Kafka cluster that replaces the mirror's source.
	To []string `json:"to,omitempty"`
	// Carry has "acls" to give Kafka this cluster's ACLs, "quotas" for its client quotas, and "changes" for the
	// deletions and the changes of ACLs and quotas since the failover. The changes are carried by default, and so is
	// everything to a new cluster.
	Carry []string `json:"carry,omitempty"`
	// NoCarry turns those defaults off, so that Kafka keeps what was deleted or revoked here.
	NoCarry bool `json:"noCarry,omitempty"`
	// AdminConfig holds client properties for writing. Empty: the mirror's.
	AdminConfig map[string]string `json:"adminConfig,omitempty"`
	// SourceConfig holds the mirror's client properties afterwards. Empty: unchanged.
	SourceConfig map[string]string `json:"sourceConfig,omitempty"`
	// ReplicationFactor is for topics new to Kafka. 0: its default, or the local one if that is higher and fits.
	ReplicationFactor int16 `json:"replicationFactor,omitempty"`
	// KeepBrokerSettings replays transactions through Kafka's coordinators.
	KeepBrokerSettings bool `json:"keepBrokerSettings,omitempty"`
	// Guest lets Kafka follow a temporary broker, which `tidemark mirror return --broker-config` runs.
	Guest bool `json:"guest,omitempty"`
	// Follow lets the Kafka at To follow a guest while the topics are still mirrored, as `tidemark kafka follow` does. A request
	// without it lets that Kafka take over, after a promotion.
	Follow bool `json:"follow,omitempty"`
	// CopyOnly keeps copying without fencing, until a request without it.
	CopyOnly bool `json:"copyOnly,omitempty"`
	// MoveClients takes running clients along, instead of waiting for the consumers to be stopped.
	// A route hook implies it, and it stays in force once it is set.
	MoveClients bool `json:"moveClients,omitempty"`
	// TimeoutMs bounds the time for which this cluster is fenced. 0: one minute.
	TimeoutMs types.Millis `json:"timeoutMs,omitempty"`
	// Plan is the preview's id, which a start or resume must quote. Only the preview's credentials, CopyOnly and TimeoutMs must be repeated.
	Plan string `json:"plan,omitempty"`
	// Unreviewed is set in a preview and in the start that follows it at once, which then does not read Kafka again.
	Unreviewed bool `json:"unreviewed,omitempty"`
}

// ReturnPlan is the preview of a return.
type ReturnPlan struct {
	Mirror    string `json:"mirror"`
	ClusterID string `json:"clusterId"`
	// Plan is empty while there are blockers, or the topics are still mirrored.
	Plan string `json:"plan"`
	// PlanInOrder is the id of the same plan without the deliveries that AnyOrder puts after newer records of their key.
	PlanInOrder string `json:"planInOrder,omitempty"`
	// Guest is set if the plan needs a temporary broker at Kafka's site.
	Guest bool `json:"guest,omitempty"`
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
	// Recommendation is the recommended plan, if it chooses modes or continues a renumbering.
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
	// Reason is TRANSACTIONAL, SEQUENCE_GAP, NEW_TOPIC_ID, LOWER_OFFSETS, NOT_FETCHING, LEADER_EPOCH or PRODUCER_ID.
	Reason string `json:"reason"`
}

// ReturnWait is something that a crash has left at Kafka and that ends there by itself.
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
	// Replay is all, part, none or review: how much of the tail is to be replayed.
	Replay string `json:"replay,omitempty"`
	// Waits says why some or all of that tail stays in the vault.
	Waits string `json:"waits,omitempty"`
	// Deliver is set if the return does that itself, before the copy.
	Deliver    bool `json:"deliver,omitempty"`
	Partitions int  `json:"partitions"`
	Compacted  bool `json:"compacted,omitempty"`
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

// OwesTail reports whether groups get the topic's tail from the vault, instead of from its place in Kafka's log.
func (t ReturnTopicPlan) OwesTail() bool {
	return meta.RemovesTail(t.Mode) || t.Mode == meta.ModeAppend && t.TailRecords > 0
}
