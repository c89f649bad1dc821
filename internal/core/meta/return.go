package meta

import (
	"slices"
	"strings"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/types"
)

// ReturnPhase is how far a return or a restore has come. Only writeback.Advance changes it.
type ReturnPhase string

// The phases of a return to Apache Kafka, in order. Until ReturnRestoring it can be aborted.
const (
	ReturnSaving    ReturnPhase = "saving"    // records that only Kafka has go to the vault
	ReturnPreparing ReturnPhase = "preparing" // Kafka's topics and settings are changed
	ReturnCopying   ReturnPhase = "copying"   // the backlog is written
	ReturnVerifying ReturnPhase = "verifying" // it is read back, and new records follow
	ReturnDraining  ReturnPhase = "draining"  // this cluster is fenced; the last records and group offsets move
	ReturnRestoring ReturnPhase = "restoring" // Kafka is the primary; its settings are restored
	ReturnMirroring ReturnPhase = "mirroring" // this cluster becomes the standby
	ReturnDone      ReturnPhase = "done"
	ReturnAborting  ReturnPhase = "aborting"
	ReturnAborted   ReturnPhase = "aborted"
)

// HasEnded reports whether nothing is left to do.
func (p ReturnPhase) HasEnded() bool { return p == ReturnDone || p == ReturnAborted }

// IsBeforeCutover reports whether records are being saved or copied, and nothing is fenced here.
func (p ReturnPhase) IsBeforeCutover() bool {
	return p == ReturnSaving || p == ReturnPreparing || p == ReturnCopying || p == ReturnVerifying
}

// IsCommitted reports whether Kafka has all records, and is the primary.
func (p ReturnPhase) IsCommitted() bool {
	return p == ReturnRestoring || p == ReturnMirroring || p == ReturnDone
}

// Why a return or a restore has halted. The first three are also the reasons of a partition's copy.
const (
	HaltInterference = "RETURN_INTERFERENCE" // another client has written to Kafka
	HaltMismatch     = "RETURN_MISMATCH"     // a record at Kafka differs from the one here
	HaltUnreadable   = "RETURN_UNREADABLE"   // a batch is damaged
	HaltReplaced     = "TOPIC_REPLACED"      // the topic that is being written has been deleted at Kafka
	HaltClients      = "CLIENTS_ACTIVE"      // clients use the topics or groups at Kafka
	HaltRefused      = "KAFKA_REFUSED"       // Kafka has rejected a request
	HaltRehearsal    = "REHEARSAL_FAILED"    // Kafka has rejected a replacement before anything was deleted
	HaltOutcome      = "OUTCOME_MISMATCH"    // at the end, Kafka differs from the plan
	HaltSettings     = "SETTINGS_CHANGED"    // somebody else has changed a setting at Kafka that the copy needs
	HaltVaultFull    = "VAULT_FULL"
	HaltTimeout      = "CUTOVER_TIMEOUT"
	HaltChange       = "CHANGE_BLOCKED"         // a change here during the copy cannot be carried without the operator
	HaltStale        = "PLAN_OUTDATED"          // one of the clusters has changed in another way since the plan was made
	HaltMigrated     = "PLANNED_BEFORE_UPGRADE" // an older version began it, so it can only be aborted
)

// How a topic is returned.
const (
	ModeContinue = "continue" // Kafka's log is a prefix of ours
	ModeCreate   = "create"   // Kafka does not have the topic
	ModeAppend   = "append"   // our records are renumbered after Kafka's unmirrored tail
	ModeRebuild  = "rebuild"  // Kafka's topic is deleted and recreated
	ModeTruncate = "truncate" // a guest removes Kafka's unmirrored tail, and our records take its place
	ModeRewrite  = "rewrite"  // a guest empties Kafka's logs, and copies ours from their start
)

// Return is a confirmed return to Apache Kafka. It lists every change to Kafka before that
// change is made. It holds no copy positions: those are read from Kafka's logs.
type Return struct {
	ID    string      `json:"id"`
	Plan  string      `json:"plan"`
	Phase ReturnPhase `json:"phase"`
	// Halted says why the return waits for an operator.
	Halted string `json:"halted,omitempty"`
	// HaltCode is the kind of that cause.
	HaltCode string `json:"haltCode,omitempty"`
	// Restore is the cluster's RestoreID when the return began.
	Restore   string   `json:"restore,omitempty"`
	ClusterID string   `json:"clusterId"`
	Bootstrap []string `json:"bootstrap"`
	// ClientConfig is for writing, and MirrorConfig for mirroring afterwards. Both are erased at the end.
	ClientConfig map[string]string `json:"clientConfig,omitempty"`
	MirrorConfig map[string]string `json:"mirrorConfig,omitempty"`
	CopyOnly     bool              `json:"copyOnly,omitempty"`
	TimeoutMs    types.Millis      `json:"timeoutMs"`
	// Force ends an abort without contacting Kafka.
	Force bool `json:"force,omitempty"`
	// Guest is set if Kafka's replicas fetch the records from a temporary broker. ClientCopy is then empty.
	Guest bool `json:"guest,omitempty"`
	// IsFollower is set if the return has begun while its topics were mirrored. It has then created all of them at Kafka.
	IsFollower bool `json:"isFollower,omitempty" level:"14"`
	ClientCopy
	// LiftFence is set if the mirror's ACL fence also denies the return's user.
	LiftFence bool `json:"liftFence,omitempty"`
	// Prepared is set once records may have been written.
	Prepared bool `json:"prepared,omitempty"`
	// Delivered is set once the tails of the topics with Deliver have been written here, or left in the vault.
	Delivered bool `json:"delivered,omitempty"`
	// InOrder is set if the delivery leaves out the records whose keys have newer ones. Read it with DeliversInOrder.
	InOrder bool `json:"inOrder,omitempty"`
	// AfterSwitchover is set if a switchover had made this cluster the primary. Read it with FollowsSwitchover.
	AfterSwitchover bool `json:"afterSwitchover,omitempty"`
	// Settings are cluster-wide broker settings.
	Settings []ReturnSetting `json:"settings,omitempty"`
	// Topics are sorted by name. Earlier are the topics that aborted returns wrote to.
	Topics  []ReturnTopic `json:"topics"`
	Earlier []ReturnTopic `json:"earlier,omitempty"`
	// Unreplayed are the topics of finished returns whose tails were still only in the vault when this one began.
	Unreplayed []ReturnTopic `json:"unreplayed,omitempty"`
	// GroupEffects are those of the preview, up to a limit.
	GroupEffects []GroupEffect `json:"groupEffects,omitempty"`
	// Accepted names the harmful differences that the operator has accepted.
	Accepted []string `json:"accepted,omitempty"`
	// OldOffsets are the group offsets that the operation deletes or overwrites at Kafka.
	OldOffsets []RestoredOffset `json:"oldOffsets,omitempty"`
	// Committing lists the groups whose offsets a cutover may have committed at Kafka. It needs OldOffsets.
	Committing []string `json:"committing,omitempty"`
	// Undo is the state of an abort's work to put back what the operation has changed.
	Undo string `json:"undo,omitempty"`
	// Checked is set once the result at Kafka has been compared with the plan, or undone.
	Checked bool `json:"checked,omitempty"`

	// Hanging are the transactions that the return aborts at Kafka before anything else.
	Hanging []HangingTransaction `json:"hanging,omitempty"`

	// Carry has the Carry constants that were requested. ACLs are those that Kafka
	// lacks, and Quotas those that differ there. All three are sorted.
	Carry  []string      `json:"carry,omitempty"`
	ACLs   []acl.Binding `json:"acls,omitempty"`
	Quotas []QuotaChange `json:"quotas,omitempty"`

	// Deletions is empty without CarryChanges.
	Deletions Deletions `json:"deletions,omitzero"`

	// Users is empty without CarryChanges.
	Users Users `json:"users,omitzero"`

	// Following is nil if the plan cannot be amended, because it was made below level 13.
	Following *Following `json:"following,omitempty"`

	// Defaults are the broker configs that CarryChanges sets on all brokers once Kafka is the primary, sorted.
	Defaults []ReturnSetting `json:"defaults,omitempty"`

	// GroupSettings are the settings that share groups get at Kafka, sorted.
	GroupSettings []GroupSetting `json:"groupSettings,omitempty"`

	// MoveClients is set if the cutover takes running clients along. They are prepared from HandoverAt on, and
	// their group memberships end from ReleasedAt on. After the return, this cluster turns them away until HeldUntil.
	MoveClients bool         `json:"moveClients,omitempty"`
	HandoverAt  types.Millis `json:"handoverAt,omitempty"`
	ReleasedAt  types.Millis `json:"releasedAt,omitempty"`
	HeldUntil   types.Millis `json:"heldUntil,omitempty"`

	// ToSource is set in a mirror's SourceRestore only.
	ToSource *ToSource `json:"toSource,omitempty"`

	StartedAt types.Millis `json:"startedAt"`
	FencedAt  types.Millis `json:"fencedAt,omitempty"`
	OpenedAt  types.Millis `json:"openedAt,omitempty"`
	Records   int64        `json:"records,omitempty"`
	Groups    int          `json:"groups,omitempty"`
	Notes     []string     `json:"notes,omitempty"`
	// Findings name the clients that the result asks to restart, and rank some of the Notes.
	Findings []ReturnFinding `json:"findings,omitempty"`
}

// ReturnFinding is the stored form of a typed note. Its code determines its severity and wording.
type ReturnFinding struct {
	Code     string   `json:"code"`
	Subjects []string `json:"subjects,omitempty"`
	// Notes are the elements of the return's Notes that it stands for.
	Notes []string `json:"notes,omitempty"`
}

// ReturnSetting is a Kafka config before, during and after a return. An empty value means not
// set, unless its flag says that the config is set to the empty string.
type ReturnSetting struct {
	Key    string `json:"key"`
	Before string `json:"before,omitempty"`
	During string `json:"during,omitempty"`
	After  string `json:"after,omitempty"`

	EmptyBefore bool `json:"emptyBefore,omitempty"`
	EmptyDuring bool `json:"emptyDuring,omitempty"`
	EmptyAfter  bool `json:"emptyAfter,omitempty"`
}

// ReturnTopic is the plan for one topic.
type ReturnTopic struct {
	Name string        `json:"name"`
	ID   types.TopicID `json:"id"`
	// KafkaID is the topic that the plan saw and, once the return is prepared, the one written to.
	KafkaID types.TopicID `json:"kafkaId,omitzero"`
	// PromotedAt is the time of the topic's last failover.
	PromotedAt types.Millis `json:"promotedAt,omitempty"`
	// Promotions counts the topic's failovers.
	Promotions int    `json:"promotions,omitempty"`
	Mode       string `json:"mode"`
	Replicas   int16  `json:"replicas,omitempty"`
	// MayExpire is set if the operator accepted that Kafka deletes records which this cluster would keep.
	MayExpire bool `json:"mayExpire,omitempty"`
	// Replay is set if the topic has a tail, which groups get from the vault.
	Replay *TailReplay `json:"replay,omitempty"`
	// Deliver is set if that tail is written to the local topic before the copy.
	Deliver bool `json:"deliver,omitempty"`
	// Waits says why records of that tail wait, if Replay does not show it. Read it with Return.WhyWaits.
	Waits string `json:"waits,omitempty"`
	// FailedOver counts the partitions that the topic had at its failover. It is 0 if that is unknown.
	FailedOver int32 `json:"failedOver,omitempty"`
	// OriginalTail was written by release 0.10.0, and is not used.
	OriginalTail bool `json:"originalTail,omitempty"`
	// Basis is a digest of the partition count and the settings here for which the topic was planned.
	Basis string `json:"basis,omitempty"`
	// ReplacesMirrored is set if a rebuild deletes the topic that the local one was mirrored from.
	ReplacesMirrored bool `json:"replacesMirrored,omitempty"`
	// Unpurged is set if the topic is named like a repartition topic of Kafka Streams, but no client has purged it here.
	Unpurged bool `json:"unpurged,omitempty"`
	ClientTopic
	// Placement lists the brokers of each partition of a created topic. Without it, Kafka chooses them.
	Placement [][]types.BrokerID `json:"placement,omitempty"`
	// Past is set in a restore at the source.
	Past *PastTopic `json:"past,omitempty"`
	// Dropped has the log ends of the partitions that only a recreated topic's predecessor has at Kafka.
	Dropped []types.Offset `json:"dropped,omitempty"`
	// Defaulted are the keys whose final values only stand in for the return's Defaults, until Kafka has those.
	Defaulted  []string          `json:"defaulted,omitempty"`
	Settings   []ReturnSetting   `json:"settings,omitempty"`
	Partitions []ReturnPartition `json:"partitions"`
}

// Recreates reports whether the plan creates the topic at Kafka.
func (t *ReturnTopic) Recreates() bool { return t.Mode == ModeCreate || t.Mode == ModeRebuild }

// DropsTail reports whether everything that a partition loses at Kafka was deleted here on request.
func (t *ReturnTopic) DropsTail(partition int) bool {
	return !t.KafkaID.IsZero() && t.Partitions[partition].ObsoleteTail == t.KafkaID
}

// Lowers reports whether some of a partition's records get lower offsets at Kafka.
func (t *ReturnTopic) Lowers(partition int32) bool {
	if t.Renumber {
		return true
	}
	return int(partition) < len(t.Partitions) && slices.ContainsFunc(t.Partitions[partition].Map, func(s OffsetShift) bool { return s.To < s.From })
}

// ReturnPartition is the plan for one partition. All offsets but those in Map are Kafka's.
type ReturnPartition struct {
	// ExpiredBelow is Kafka's log start when the return saved its tails, if that had passed the failover point.
	ExpiredBelow types.Offset `json:"expiredBelow,omitempty" level:"14"`
	// Tail to End are the offsets that only Kafka had.
	Tail types.Offset `json:"tail,omitempty"`
	End  types.Offset `json:"end,omitempty"`
	// Begin is the first offset written.
	Begin types.Offset `json:"begin,omitempty"`
	ClientPartition
	// Assignment has the partition's replicas at Kafka in a return with a guest. It is nil until Kafka has the partition.
	Assignment []types.BrokerID `json:"assignment,omitempty"`
	// ProvedIn, if positive, is Kafka's leader epoch in which all of those have proved their truncation at Begin.
	ProvedIn types.LeaderEpoch `json:"provedIn,omitempty"`
	// ProvedBy has their broker epochs at that time.
	ProvedBy []types.BrokerEpoch `json:"provedBy,omitempty"`
	// KafkaStart is Kafka's log start in the first plan of a return with a guest. Kafka cannot be asked while that leads.
	KafkaStart types.Offset `json:"kafkaStart,omitempty"`
	// Start, if positive, becomes the log start once Kafka is the primary, because the records below it were deleted here.
	Start types.Offset `json:"start,omitempty"`
	// ObsoleteTail is the id of a topic at Kafka whose records need neither a replay nor a review, because they were
	// deleted here on request. Release 0.6.0 also set it for a tail that preceded a deletion.
	ObsoleteTail types.TopicID `json:"obsoleteTail,omitzero"`
	// Truncated are the vault entries with the tails that were removed from Kafka's files before the return.
	Truncated []string `json:"truncated,omitempty"`
	// Logs is a follower's digest of the local log's rewrites when its copy began.
	Logs string `json:"logs,omitempty" level:"14"`
	// Goal is where the backlog ended when the plan was made.
	Goal types.Offset `json:"goal,omitempty"`
	// NextEpoch, if positive, follows Kafka's leader epoch at the cutover. The return has written no batch in it or later.
	NextEpoch types.LeaderEpoch `json:"nextEpoch,omitempty"`
	// Verified is recorded when the copy ends; no transaction is open there.
	Verified types.Offset `json:"verified,omitempty"`
	Map      OffsetMap    `json:"map,omitempty"`
}

// GroupEffect is what a return does to a group on one partition.
type GroupEffect struct {
	Group     string `json:"group"`
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	// KafkaOffset is the offset that the group had at Kafka before the return, or -1.
	KafkaOffset types.Offset `json:"kafkaOffset"`
	// Skips counts the committed records that the return moves it past, and Repeats those it reads again.
	Skips   int64 `json:"skips"`
	Repeats int64 `json:"repeats"`
}

// OffsetMap translates local offsets to Kafka's. It is empty if they are equal.
type OffsetMap []OffsetShift

// OffsetShift applies to positions above Above: the local record From is Kafka's record To.
type OffsetShift struct {
	Above types.Offset `json:"above"`
	From  types.Offset `json:"from"`
	To    types.Offset `json:"to"`
}

// Position translates a consumer's position.
func (m OffsetMap) Position(local types.Offset) types.Offset {
	for _, s := range slices.Backward(m) {
		if local > s.Above {
			return s.To + max(0, local-s.From)
		}
	}
	return local
}

// Shift is what is added to the offsets of the newest records.
func (m OffsetMap) Shift() types.Offset {
	if len(m) == 0 {
		return 0
	}
	return m[len(m)-1].To - m[len(m)-1].From
}

// Active reports whether there is a return that has not ended. r may be nil.
func (r *Return) Active() bool { return r != nil && !r.Phase.HasEnded() }

// Clone copies a return and the parts of it that its phases change.
func (r *Return) Clone() *Return {
	next := *r
	next.Topics, next.Notes = slices.Clone(r.Topics), slices.Clone(r.Notes)
	next.Findings = slices.Clone(r.Findings)
	detach(&next.Following)
	for i := range next.Topics {
		t := &next.Topics[i]
		t.Partitions = slices.Clone(t.Partitions)
		if detach(&t.Past) != nil {
			detach(&t.Past.Old)
		}
	}
	if to := detach(&next.ToSource); to != nil {
		to.Offsets = slices.Clone(to.Offsets)
	}
	return &next
}

// Committed reports whether Kafka has become the primary.
func (r *Return) Committed() bool { return r.Phase.IsCommitted() }

// IsHandingOver reports whether the mirror's return is moving running clients to Kafka.
func (r *MirrorRecord) IsHandingOver(now types.Millis) bool {
	switch ret := r.Return; {
	case ret == nil || ret.HandoverAt == 0 || ret.Phase == ReturnAborting || ret.Phase == ReturnAborted:
		return false
	case ret.Phase == ReturnDone:
		return now < ret.HeldUntil && r.Want != WantStopped
	}
	return true
}

// Topic returns a topic's plan, or nil. r may be nil.
func (r *Return) Topic(name string) *ReturnTopic {
	if r != nil {
		if i, ok := slices.BinarySearchFunc(r.Topics, name, func(t ReturnTopic, name string) int { return strings.Compare(t.Name, name) }); ok {
			return &r.Topics[i]
		}
	}
	return nil
}

// Explains reports whether the return accounts for a Kafka partition ending at end. r may be nil.
func (r *Return) Explains(tp types.TopicPartition, end types.Offset) bool {
	t := r.Topic(tp.Topic)
	if t == nil || int(tp.Partition) >= len(t.Partitions) {
		return false
	}
	return r.Active() || r.Phase == ReturnAborted && r.Prepared && t.KafkaEnd(int(tp.Partition)) == end
}

// IsReturning reports whether a topic is being copied to Kafka, or may be if a restore that replaces
// it there is aborted. No record may be removed from it meanwhile.
func (i *Image) IsReturning(topic string) bool {
	for e := range i.Mirrors() {
		if e.Record.NeedsRecordsOf(topic) {
			return true
		}
	}
	return false
}

// NeedsRecordsOf reports whether the mirror's return or restore depends on a local topic's records.
func (r *MirrorRecord) NeedsRecordsOf(topic string) bool {
	restore := r.SourceRestore
	replaces := restore.Active() && restore.ToSource.Replace && restore.Topic(topic) != nil
	return replaces || r.Return.Active() && r.Return.Topic(topic) != nil
}

// SourceFence lists the topic settings and ACLs that stop the writers of a Kafka source.
type SourceFence struct {
	ID string `json:"id"`
	// Denied topics have DENY Write for everyone. Open ones had no ACL, and may have ALLOW All as well.
	Denied []string `json:"denied"`
	Open   []string `json:"open,omitempty"`
	// Limited topics have a size limit that no batch meets. They are sorted by name.
	Limited []LimitedTopic `json:"limited,omitempty" level:"14"`
	// Kept is set together with the promotion. Until then the fence lasts only while Broker
	// has the registration BrokerEpoch and Canceled is not set.
	Kept        bool              `json:"kept,omitempty"`
	Canceled    bool              `json:"canceled,omitempty"`
	Broker      types.BrokerID    `json:"broker"`
	BrokerEpoch types.BrokerEpoch `json:"brokerEpoch"`
	// Restore is the cluster's RestoreID when the fence was set.
	Restore string `json:"restore,omitempty"`
	// ClientConfig can remove the fence. It is erased with the promotion.
	ClientConfig map[string]string `json:"clientConfig,omitempty"`
}

// LimitedTopic has the values that a fence's settings have replaced.
type LimitedTopic struct {
	Name string `json:"name,omitempty" level:"14"`
	// Own were set on the topic, and Inherited came from the brokers.
	Own       map[string]string `json:"own,omitempty" level:"14"`
	Inherited map[string]string `json:"inherited,omitempty" level:"14"`
}

// LimitedNames returns the sorted names of the topics with the size limit. f may be nil.
func (f *SourceFence) LimitedNames() (names []string) {
	if f == nil {
		return nil
	}
	for _, t := range f.Limited {
		names = append(names, t.Name)
	}
	return names
}

// Topics returns the sorted names of all fenced topics. f may be nil.
func (f *SourceFence) Topics() []string {
	if f == nil {
		return nil
	}
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(f.Denied, f.LimitedNames()))))
}

// hideWriteCredentials changes a shallow copy of a record.
func (r *MirrorRecord) hideWriteCredentials() {
	for _, ret := range []*Return{detach(&r.Return), detach(&r.Follower)} {
		if ret != nil {
			ret.ClientConfig, ret.MirrorConfig = hideSecrets(ret.ClientConfig), hideSecrets(ret.MirrorConfig)
		}
	}
	if r.SourceRestore != nil {
		c := *r.SourceRestore
		c.ClientConfig, r.SourceRestore = hideSecrets(c.ClientConfig), &c
	}
	if r.SourceFence != nil {
		c := *r.SourceFence
		c.ClientConfig, r.SourceFence = hideSecrets(c.ClientConfig), &c
	}
}
