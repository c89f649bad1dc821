package meta

import (
	"tidemark/internal/core/acl"
	"tidemark/internal/core/types"
)

// RestoreStaging is the first phase of a restore at the source, in which the records are taken
// from the history into local topics. The other phases are those of a return, without draining.
const RestoreStaging = "staging"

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
}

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
