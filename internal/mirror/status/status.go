package status

import (
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/log"
)

// The types of this file are what operators and their tools see, as JSON, of
// a mirror: through the HTTP API and `tidemark mirror … -o json`. The names
// are relied on and only ever added to.

// Status is one mirror as `mirror status` prints it.
type Status struct {
	Mirror          string `json:"mirror"`
	SourceClusterID string `json:"sourceClusterId"`
	// State is the mirror's as a whole: CREATED, CONNECTING (the source hasn't
	// been reached since the start), RUNNING, PAUSED, STOPPING, STOPPED or FAILED.
	State string `json:"state"`
	// Reason is the sentence that an operator needs where State asks for one.
	Reason string `json:"reason,omitempty"`
	// FailingMs is for how long the source could not be looked at, of the node that is
	// asked; 0: it can, or isn't tried.
	FailingMs int64 `json:"failingMs,omitempty"`
	// WayOut says what can be done about a source that can't be looked at.
	WayOut string `json:"wayOut,omitempty"`
	// StartID names the mirror's present start, empty before the first one. An order to
	// change sides quotes it, so that sent twice it is one order.
	StartID    string            `json:"startId,omitempty"`
	Partitions []PartitionStatus `json:"partitions"`
	// OmittedPartitions counts those that Abridge has left out.
	OmittedPartitions int `json:"omittedPartitions,omitempty"`
	// Message says in words what a failover may have left behind, line by line; empty otherwise.
	Message []string `json:"message,omitempty"`
	// Loss is what a failover now would lack, or lacked; nil for a mirror without partitions.
	Loss *LossSum `json:"loss,omitempty"`
	// Verified is the last comparison with the source that this node made; nil for none.
	Verified *VerifySummary `json:"verified,omitempty"`
	// Switchover is the newest one of the present start; nil for none.
	Switchover *SwitchoverStatus `json:"switchover,omitempty"`
	// OnlyAtSource are the source's topics that the filter leaves out and that this cluster does not have.
	OnlyAtSource []string `json:"onlyAtSource,omitempty"`
	// LeftBehind are the source's topics, groups and rights that a failover or a switchover does not take along.
	LeftBehind []verdict.Note `json:"leftBehind,omitempty"`
	// NotSwitched is set in the result of a switchover that leaves something at the source.
	NotSwitched *NotSwitched `json:"notSwitched,omitempty"`
	// Route is the newest run of the route hook; nil for none.
	Route *Route `json:"route,omitempty"`
	// Situation is absent in a list of mirrors, and in the result of an operation on selected topics.
	Situation *Situation `json:"situation,omitempty"`
	// Verdict says whether the copy is complete; Readiness holds the items of `mirror check`.
	Verdict   *verdict.Verdict `json:"verdict,omitempty"`
	Readiness []verdict.Note   `json:"readiness,omitempty"`
	// TransactionalGroups need a consistent failover. They stay listed while the source is down.
	TransactionalGroups []TransactionalGroup `json:"transactionalGroups,omitempty"`
	// Findings rank what the messages say.
	Findings []note.Note `json:"findings,omitempty"`
}

// PartitionStatus is one mirrored partition. Offsets are -1 where unknown.
type PartitionStatus struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	// StartID is the start that the partition follows or has ended last: what an order
	// for its topic alone quotes.
	StartID string `json:"startId,omitempty"`
	// State is one of the partition states in docs/concepts.md.
	State string `json:"state"`
	// SrcEpoch and Epoch are the leader epochs at the source and here.
	SrcEpoch types.LeaderEpoch `json:"srcEpoch"`
	Epoch    types.LeaderEpoch `json:"epoch"`
	SrcStart types.Offset      `json:"srcStart"`
	SrcEnd   types.Offset      `json:"srcEnd"`
	Start    types.Offset      `json:"start"`
	End      types.Offset      `json:"end"`
	// ChosenStart is the offset below which records were deliberately not copied; 0 if none were skipped.
	ChosenStart types.Offset `json:"chosenStart,omitempty"`
	// Bytes is the size of the log here, -1 where it isn't held or open.
	Bytes int64 `json:"bytes"`
	// LagRecords, LagBytes (an estimate) and LagMs: what we lack, and for how long the oldest of it has been missing.
	LagRecords int64 `json:"lagRecords"`
	LagBytes   int64 `json:"lagBytes"`
	LagMs      int64 `json:"lagMs"`
	// Stale is set if the source's end has not been read just now. SrcEnd, the lag, Loss and OldSource are then as
	// last seen, and more records may be missing.
	Stale bool `json:"stale,omitempty"`
	// PendingDeletion counts the offsets that the source has deleted and the mirror is about to delete.
	PendingDeletion int64 `json:"pendingDeletion,omitempty"`
	// VerifiedTo is the offset below which both sides were proved equal; -1 before any verify.
	VerifiedTo types.Offset `json:"verifiedTo"`
	Reason     string       `json:"reason"`
	// Kept is set if the source has deleted the topic. State and Reason are those of a failure,
	// but the copy blocks nothing.
	Kept bool `json:"kept,omitempty"`
	// Changing is set by the verdict if the source has just created, deleted or recreated the topic.
	Changing bool `json:"-"`
	// Promotion is set once the partition has been failed over.
	Promotion *Promotion `json:"promotion,omitempty"`
	// Loss is what a failover now would lack, or lacked when it was made.
	Loss *Loss `json:"loss,omitempty"`
	// NotWritable says why a promoted partition rejects writes; empty if it accepts them.
	NotWritable string `json:"notWritable,omitempty"`
	// OldSource is set once the source has been seen after the failover.
	OldSource *OldSource `json:"oldSource,omitempty"`
	// SourceOutage is set if the source lists the partition without a leader or with too few in-sync replicas, or if
	// its leader there does not respond.
	SourceOutage *Outage `json:"sourceOutage,omitempty"`
	// SplitBrain is set if the old source accepted writes after the failover.
	SplitBrain *SplitBrainAlarm `json:"splitBrain,omitempty"`

	unreported bool // no leader reported on it
}

// Promotion is what a failover took, and what the source was last seen to have.
type Promotion struct {
	LastMirroredEpoch types.LeaderEpoch `json:"lastMirroredEpoch"`
	// LastMirroredOffset is where the mirrored records end, exclusive: the log
	// end that was taken. It compares with SrcEndLastSeen.
	LastMirroredOffset types.Offset      `json:"lastMirroredOffset"`
	SrcEndLastSeen     types.Offset      `json:"srcEndLastSeen"`
	SrcEndSeenAt       types.Millis      `json:"srcEndSeenAt"`
	PromotedEpoch      types.LeaderEpoch `json:"promotedEpoch"`
	At                 types.Millis      `json:"at"`
	// SavedTo is the offset up to which Kafka's unmirrored records have been copied to the vault. Expired bounds those that
	// Kafka had deleted by then.
	SavedTo types.Offset `json:"savedTo,omitempty"`
	Expired int64        `json:"expired,omitempty"`
}

// Description is `mirror describe`: the status, the spec without secrets, and the health of each sync.
type Description struct {
	Status
	Spec    mirrorconfig.Spec `json:"spec"`
	Syncs   []SyncHealth      `json:"syncs"`
	Groups  []GroupSync       `json:"groups"`
	StartID string            `json:"startId"`
	// Replication is of the mirror's topics.
	Replication Replication `json:"replication"`
}

// SyncHealth is the health of one kind of sync: metadata, configs, groups, acls, scram, or the fetcher of one source broker.
type SyncHealth struct {
	Name        string       `json:"name"`
	LastSuccess types.Millis `json:"lastSuccess"` // 0: never
	AgeMs       int64        `json:"ageMs"`       // since the last success; -1: never
	Error       string       `json:"error,omitempty"`
	// Began is when the last successful round began, or 0. Only the verdict reports it.
	Began types.Millis `json:"-"`
	// Detail says what the last round found, where there is something to say.
	Detail string `json:"detail,omitempty"`
	// Notes are what the sync left out or found missing.
	Notes []verdict.Note `json:"notes,omitempty"`
}

// GroupSync is one group's mirrored offset of one partition.
type GroupSync struct {
	Group string `json:"group"`
	// Type is the group's at the source: classic or consumer (KIP-848); empty where it doesn't say.
	Type      string       `json:"type,omitempty"`
	Topic     string       `json:"topic"`
	Partition int32        `json:"partition"`
	Source    types.Offset `json:"source"`  // committed at the source; -1: not seen since the start
	Standby   types.Offset `json:"standby"` // committed here; -1: not yet
	// Clamped is what the offset was before a cut, or a failover, took it back last, at ClampedAt; -1: never.
	Clamped   types.Offset `json:"clamped"`
	ClampedAt types.Millis `json:"clampedAt,omitempty"`
	// AgeMs is since the source's offset was last read and written here; -1: not since the start.
	AgeMs int64 `json:"ageMs"`
	// Reason says why the two differ: PENDING (our log hasn't got there),
	// LOCAL_MEMBERS, GROUP_CUT, CLAMPED, SOURCE_DELETED, DIFFERS (written here by somebody else), or an error.
	Reason string `json:"reason,omitempty"`
}

// Verify is the progress and, at the end, the result of comparing both sides.
type Verify struct {
	Mirror     string            `json:"mirror"`
	Done       bool              `json:"done"`
	Equal      bool              `json:"equal"`
	Bytes      int64             `json:"bytes"`
	TotalBytes int64             `json:"totalBytes"` // estimate; 0: unknown
	Partitions []VerifyPartition `json:"partitions"`
	// NotHere are the mirror's partitions of which this node has no in-sync replica: ask another node for them.
	NotHere int    `json:"notHere"`
	Error   string `json:"error,omitempty"`
	// Kept are the topics that were not compared because the source has deleted them.
	Kept []string `json:"kept,omitempty"`
	// Verdict is the mirror's when the comparison ended.
	Verdict *verdict.Verdict `json:"verdict,omitempty"`
}

// VerifyPartition is how far one partition is proved equal.
type VerifyPartition struct {
	Topic      string       `json:"topic"`
	Partition  int32        `json:"partition"`
	From       types.Offset `json:"from"`
	VerifiedTo types.Offset `json:"verifiedTo"`
	Batches    int64        `json:"batches"`
	Bytes      int64        `json:"bytes"`
	// SHA256 is the digest of the bytes that were compared, in hex: of the batches from From to
	// VerifiedTo as they lie in the log. Empty where records were compared one by one (compacted topics).
	SHA256 string `json:"sha256,omitempty"`
	// RecordEqual are the ranges that the source holds in message format v0 or v1. They are
	// stored here as v2, so their records are equal and their bytes are not.
	RecordEqual []batch.Range `json:"recordEqual,omitempty"`
	// Difference is empty if none was found; else the first one in words.
	Difference string `json:"difference,omitempty"`
	// Error says why the comparison went no further than VerifiedTo; empty if it did.
	Error string `json:"error,omitempty"`
}

// Event is one thing that happened to a mirrored partition and that an operator may need later, such as a cut.
type Event struct {
	// Seq rises with each event of a node, over restarts too.
	Seq int64 `json:"seq"`
	// Node is the broker that tells it.
	Node      types.BrokerID `json:"node"`
	At        types.Millis   `json:"at"`
	Mirror    string         `json:"mirror"`          // the partition's; empty where it is no mirror's
	Kind      string         `json:"kind"`            // CUT, LOG_RESET, LOG_START, REALIGNED, PROMOTED, FAILED, RECOVERED, GROUP_CUT, ...
	Group     string         `json:"group,omitempty"` // of consumers, where the event is about one
	Topic     string         `json:"topic"`
	Partition int32          `json:"partition"`
	From      types.Offset   `json:"from"` // first offset concerned, -1 if none
	To        types.Offset   `json:"to"`   // exclusive
	Records   int64          `json:"records"`
	VaultID   string         `json:"vaultId,omitempty"`
	// Caller names the token of a request to the admin API.
	Caller string `json:"caller,omitempty"`
	// OrderedBy says of a cut whether the source, the leader in this cluster or the
	// metadata ordered it; empty: not a cut, or one from before this was noted.
	OrderedBy log.Order `json:"orderedBy,omitempty"`
	Message   string    `json:"message"`
}

// The states of a mirror as a whole.
const (
	StateCreated    = "CREATED"
	StateConnecting = "CONNECTING"
	StateRunning    = "RUNNING"
	StatePaused     = "PAUSED"
	StateStopping   = "STOPPING"
	StateStopped    = "STOPPED"
	StateFailed     = "FAILED"
)

// Replication says how many replicas a mirror's topics have.
type Replication struct {
	// Setting is mirror.replication.factor as the mirror has it; 0: one on each live
	// broker, at most three.
	Setting int16 `json:"setting"`
	// New is what a topic gets that is made now.
	New int `json:"new"`
	// Fewer counts the mirror's partitions that have less: those were made before there
	// were as many brokers, or under another setting.
	Fewer int `json:"fewer"`
}

// FindingUnfinished is the code of a failover's finding that some applications cannot work yet.
const FindingUnfinished = "unfinished"

// These are the codes of a switchover's findings about its final check of the source, and about a route hook
// that has not disconnected the clients.
const (
	FindingLateWrites = "late-writes"
	FindingCutFailed  = "cut"
)

// IsWritable reports whether the partition has failed over and accepts writes.
func (p PartitionStatus) IsWritable() bool { return p.Promotion != nil && p.NotWritable == "" }

// MarkUnreported records that the partition's leader did not report on it.
func (p *PartitionStatus) MarkUnreported() { p.unreported = true }

// Unreported reports whether the status is only the responding node's view of the partition.
func (p PartitionStatus) Unreported() bool { return p.unreported }
