package meta

import (
	"tidemark/internal/core/acl"
	"tidemark/internal/core/types"
)

// RestoreStaging is the first phase of a restore at the source, in which the records are taken
// from the history into local topics. The other phases are those of a return, without draining.
const RestoreStaging ReturnPhase = "staging"

// ToSource is what a Return holds in addition if it restores an earlier state at the source.
// Its Topics then have the source's names and the ids of the staged topics.
type ToSource struct {
	At types.Millis `json:"at"`
	// Request identifies the options, so that a repeated command can be recognized.
	Request string `json:"request"`
	// Replace is set if existing topics are deleted.
	Replace bool `json:"replace,omitempty"`
	// Staging is the prefix of the staged topics.
	Staging string `json:"staging,omitempty"`
	// Archive and AcceptHoles are the request's options for staging from an archive.
	Archive     string `json:"archive,omitempty"`
	AcceptHoles bool   `json:"acceptHoles,omitempty"`
	// Fence denies other writers while it is not nil.
	Fence *SourceFence `json:"fence,omitempty"`
	// Changed is set once topics may have been deleted or created.
	Changed bool `json:"changed,omitempty"`
	// Repeats counts how often clients have forced the topics to be saved again.
	Repeats int `json:"repeats,omitempty"`

	Offsets []RestoredOffset `json:"offsets,omitempty"`
	// OffsetsSet keeps a resumed restore from rewinding consumers that have started since.
	OffsetsSet bool          `json:"offsetsSet,omitempty"`
	AddACLs    []acl.Binding `json:"addAcls,omitempty"`
	RemoveACLs []acl.Binding `json:"removeAcls,omitempty"`

	// Unfinished lists the topics of this and earlier restores that wait for their final
	// settings. Finish lists those to which this operation gives them.
	Unfinished []UnfinishedTopic `json:"unfinished,omitempty"`
	Finish     []UnfinishedTopic `json:"finish,omitempty"`

	// ListsEntries is set if the restore records its vault entries in PastTopic.Entries.
	ListsEntries bool `json:"listsEntries,omitempty"`
	// Replaced lists the topics of the newest restore that has replaced any. Later restores carry it forward.
	Replaced []ReplacedTopic `json:"replaced,omitempty"`
}

// ReplacedTopic says what a restore has kept of a topic, and where the other records are.
type ReplacedTopic struct {
	Name    string        `json:"name"`
	At      types.Millis  `json:"at"`
	KafkaID types.TopicID `json:"kafkaId"`
	// The others are as in PastTopic and ReturnTopic.
	OfID     types.TopicID  `json:"ofId"`
	Ends     []types.Offset `json:"ends"`
	Entries  []string       `json:"entries,omitempty"`
	Renumber bool           `json:"renumber,omitempty"`
	Replay   TailReplay     `json:"replay"`

	Repartitioned []types.TopicID `json:"repartitioned,omitempty"`
}

// The values of Return.Undo.
const (
	// UndoPossible means that the plan has recorded what an abort needs.
	UndoPossible = "possible"
	// UndoRunning means that the plan has been replaced by one that restores the earlier topics.
	UndoRunning = "running"
)

// UnfinishedTopic is a restored topic at the source that does not have its final settings yet.
type UnfinishedTopic struct {
	Name    string        `json:"name"`
	KafkaID types.TopicID `json:"kafkaId,omitzero"`
	// Settings have the restore's value as Before, and the source's own as After. One without any
	// value names a key of the replaced topic that Kafka's next restart may bring back.
	Settings []ReturnSetting `json:"settings,omitempty"`
}

// RestoredOffset is an offset that a restore commits at the source.
type RestoredOffset struct {
	Group     string `json:"group"`
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	// Before is the group's offset at the source when the plan was made, or -1.
	Before   types.Offset `json:"before"`
	Offset   types.Offset `json:"offset"`
	Metadata string       `json:"metadata,omitempty"`
}

// PastTopic says where a restored topic comes from, and what has been saved of the one it replaces.
type PastTopic struct {
	// Of and OfID are the name and the local id that the topic had at the chosen time.
	Of   string        `json:"of"`
	OfID types.TopicID `json:"ofId"`
	// Ends are the log ends at that time.
	Ends []types.Offset `json:"ends"`
	// Saved is the source's topic that may be deleted. Mirrored is the saved one that the local topic copies.
	Saved    SavedTopic `json:"saved,omitzero"`
	Mirrored SavedTopic `json:"mirrored,omitzero"`
	// Entries are the ids of the vault entries with the records that are not restored, sorted.
	Entries []string `json:"entries,omitempty"`
	// Repartitioned are the topics in those entries that had replaced this one with another number of partitions.
	Repartitioned []types.TopicID `json:"repartitioned,omitempty"`
	// Old is the source's topic before the restore, or nil if it had none.
	Old *OldTopic `json:"old,omitempty"`
	// Final becomes the topic's UnfinishedTopic.Settings.
	Final []ReturnSetting `json:"final,omitempty"`
	// Archived is set if the records come from the archive, so that the local topic may have had others at their offsets since.
	Archived bool `json:"archived,omitempty"`
}

// OldTopic is what an abort needs to recreate a topic that a restore has deleted.
type OldTopic struct {
	Span      SavedTopic         `json:"span"`
	Replicas  int16              `json:"replicas"`
	Placement [][]types.BrokerID `json:"placement,omitempty"`
	Settings  []ReturnSetting    `json:"settings,omitempty"`
}

// IsUndoing reports whether an aborted restore is putting the earlier topics back.
func (r *Return) IsUndoing() bool { return r.Undo == UndoRunning }

// SavedTopic gives the offsets of a topic whose records are in the vault or are restored.
type SavedTopic struct {
	ID     types.TopicID  `json:"id"`
	Starts []types.Offset `json:"starts"`
	Ends   []types.Offset `json:"ends"`
}

// Writing returns the return or the restore that is changing the source, or nil. Only one runs at a time.
func (r *MirrorRecord) Writing() *Return {
	switch {
	case r.Return.Active():
		return r.Return
	case r.SourceRestore.Active():
		return r.SourceRestore
	}
	return nil
}

// IsRestoring reports whether a topic at the source is being written and must not be mirrored yet.
func (r *MirrorRecord) IsRestoring(topic string) bool {
	ret := r.SourceRestore
	return ret.Active() && ret.Phase != ReturnMirroring && ret.Topic(topic) != nil
}

// RestoreFence returns the ACLs that a restore may have added to the source, or nil.
func (r *MirrorRecord) RestoreFence() *SourceFence {
	if r.SourceRestore == nil || r.SourceRestore.ToSource == nil {
		return nil
	}
	return r.SourceRestore.ToSource.Fence
}
