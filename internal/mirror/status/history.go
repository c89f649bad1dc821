package status

import (
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/types"
)

// History is what a mirror can restore, and the destructive changes that it has seen.
type History struct {
	Mirror string       `json:"mirror"`
	Now    types.Millis `json:"now"`
	// From and To bound the history; both are 0 if there is none. A topic's own From is later if it
	// is new, has been purged or has a shorter setting, and can be earlier if space is short.
	From types.Millis `json:"from"`
	To   types.Millis `json:"to"`
	// WantedMs is mirror.history.ms.
	WantedMs types.Millis `json:"wantedMs"`
	// PrecisionMs is how much earlier than the chosen time a restored state can be.
	PrecisionMs types.Millis `json:"precisionMs"`
	// Bytes is the disk space of the removed segments, on all nodes together.
	Bytes  int64          `json:"bytes"`
	Topics []HistoryTopic `json:"topics"`
	// Gaps are the periods that cannot be restored, oldest first.
	Gaps []HistoryGap `json:"gaps"`
	// Changes are the destructive changes, oldest first.
	Changes []DestructiveChange `json:"changes"`
	// Restores are the restored copies that exist here or are being created.
	Restores []RestoredCopy `json:"restores"`
	// Secured is set if the source needs TLS or SASL.
	Secured bool `json:"secured,omitempty"`
	// Incomplete says why the history is off, or which nodes are left out.
	Incomplete []string `json:"incomplete"`
}

// HistoryGap is a period of which no node knows the source's state. From and To themselves are known.
type HistoryGap struct {
	From types.Millis `json:"from"`
	// To is 0 while the gap lasts.
	To types.Millis `json:"to"`
	// Cause is STANDBY_DOWN, STANDBY_STALLED, CLOCK_JUMP, SOURCE_UNREACHABLE, MIRROR_PAUSED, WRITE_FAILED or NOT_STARTED.
	Cause string `json:"cause"`
}

// HistoryTopic is the history of one topic name.
type HistoryTopic struct {
	Topic string `json:"topic"`
	// From is 0 if the topic has no history.
	From     types.Millis `json:"from"`
	WantedMs types.Millis `json:"wantedMs"`
	Bytes    int64        `json:"bytes"`
	// Limit is "space", "purge" or "error" if that has shortened the history.
	Limit string `json:"limit,omitempty"`
}

// DestructiveChange is a change at the source that removed something, or will.
type DestructiveChange struct {
	// At is when the standby saw it, and Before the time to restore to.
	At     types.Millis `json:"at"`
	Before types.Millis `json:"before"`
	// Kind is RETENTION_SHORTENED, POLICY_CHANGED, RECORDS_DELETED, TOPIC_DELETED, OFFSETS_RESET or ACLS_REMOVED.
	Kind  string `json:"kind"`
	Topic string `json:"topic,omitempty"`
	Group string `json:"group,omitempty"`
	// Size counts the offsets that are affected, or the ACLs.
	Size   int64  `json:"size"`
	Detail string `json:"detail"`
	// RestoredTo is set if a restore at the source has undone the change, and is the time that it has restored.
	RestoredTo types.Millis `json:"restoredTo,omitempty"`
	// Command restores the state at Before.
	Command string `json:"command"`
}

// RestoredCopy is the set of topics that one restore created here.
type RestoredCopy struct {
	ID     string       `json:"id"`
	Prefix string       `json:"prefix"`
	At     types.Millis `json:"at"`
	// State is making, ready or dropping.
	State  string   `json:"state"`
	Topics []string `json:"topics"`
}

// RestoreRequest asks for a copy of topics as they were at an earlier time.
type RestoreRequest struct {
	// At is an RFC 3339 time, or a duration before now such as 90m.
	At string `json:"at"`
	// Topics are names, or RE2 expressions that match whole names. If empty, every topic with history is restored.
	Topics []string `json:"topics,omitempty"`
	Prefix string   `json:"prefix"`
	DryRun bool     `json:"dryRun,omitempty"`
	// Archive is the id of an archive to read instead of the history and this cluster's own archive.
	Archive string `json:"archive,omitempty"`
	// AcceptHoles leaves out the records of objects that the archive has lost.
	AcceptHoles bool `json:"acceptHoles,omitempty"`
	// NoConsistent keeps the records after the last consistent point.
	NoConsistent bool `json:"noConsistent,omitempty"`
}

// Restore is the preview or the result of a restore on the standby.
type Restore struct {
	Mirror string `json:"mirror"`
	// ID is empty in a preview.
	ID     string          `json:"id,omitempty"`
	At     types.Millis    `json:"at"`
	Prefix string          `json:"prefix"`
	DryRun bool            `json:"dryRun"`
	Topics []RestoredTopic `json:"topics"`
	Groups []RestoredGroup `json:"groups"`
	// Warnings are the ways in which the copy may differ from the state at At.
	Warnings []string `json:"warnings"`
	Message  []string `json:"message"`
	// Holes are the offsets that the archive has lost, and HoleWarnings those of the Warnings that describe them.
	Holes        []Hole   `json:"holes,omitempty"`
	HoleWarnings []string `json:"-"`
	// Archived is set if the state comes from the archive. NotOfSource then says why it may not
	// replace topics at the source, unless it is empty.
	Archived    bool   `json:"-"`
	NotOfSource string `json:"-"`
	// Findings rank what the messages say.
	Findings []note.Note `json:"findings,omitempty"`
}

// RestoredTopic is one topic of a restore.
type RestoredTopic struct {
	Topic string `json:"topic"`
	Of    string `json:"of"`
	// TopicID is the id that the original had here.
	TopicID types.TopicID `json:"topicId"`
	// Configs are the topic's settings at the chosen time.
	Configs map[string]string `json:"configs"`
	// Overrides are applied over Configs, so that nothing removes the restored records.
	Overrides  map[string]string   `json:"overrides"`
	Partitions []RestoredPartition `json:"partitions"`
	// Source is the topic at the source at the chosen time, or nil if the history does not have it.
	Source *SourceTopic `json:"source,omitempty"`
}

// SourceTopic is a topic as the source had it. The standby's copy can differ, because of
// excluded settings, its own retention and its start position.
type SourceTopic struct {
	// Configs are the settings that were set on the topic, including those that the mirror excludes.
	Configs map[string]string `json:"configs"`
	// Replicas is the replication factor, or 0 if it is unknown.
	Replicas int16 `json:"replicas"`
	// Starts has each partition's log start, or -1 where it is unknown.
	Starts []types.Offset `json:"starts"`
}

// RestoredPartition has the offsets from Start up to, but excluding, End. Markers that
// abort the transactions open at End follow it.
type RestoredPartition struct {
	Partition int32        `json:"partition"`
	Start     types.Offset `json:"start"`
	End       types.Offset `json:"end"`
	// Bytes is the approximate size of its records.
	Bytes int64 `json:"bytes,omitempty"`
}

// RestoredGroup is one group of a restore. Its offsets name the original topics.
type RestoredGroup struct {
	Group   string       `json:"group"`
	Of      string       `json:"of"`
	Offsets []PastOffset `json:"offsets"`
	// Fault says why the offsets were not written.
	Fault string `json:"fault,omitempty"`
}

// PastOffset is an offset that a group had committed.
type PastOffset struct {
	Topic     string       `json:"topic"`
	Partition int32        `json:"partition"`
	Offset    types.Offset `json:"offset"`
	Metadata  string       `json:"metadata,omitempty"`
	// TopicID is the id that the topic had at the source, or zero if the history does not have it.
	TopicID types.TopicID `json:"topicId,omitzero"`
}

// PurgeRequest asks for the history of a topic to be erased.
type PurgeRequest struct {
	Topic  string `json:"topic"`
	DryRun bool   `json:"dryRun,omitempty"`
}
