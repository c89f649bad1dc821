package host

import (
	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/types"
)

// IsSourceTopic reports whether a partition is a copy of the source's topic with the given id, which may be zero.
func IsSourceTopic(image *meta.Image, id meta.PartitionID, sourceID types.TopicID) bool {
	rec, _ := image.Partition(id.Topic, id.Number)
	return rec != nil && (core.SameTopic(rec.Mirror, id.Topic, sourceID) || WasAddedTo(image, id, sourceID))
}

// WasAddedTo reports whether a partition that has never been mirrored belongs to a copy of the source's topic with the
// given id. Only the first partition knows that id if an upgrade has made it differ from the local one.
func WasAddedTo(image *meta.Image, id meta.PartitionID, sourceID types.TopicID) bool {
	rec, _ := image.Partition(id.Topic, id.Number)
	wasMirrored := rec != nil && rec.Mirror != nil && (core.NeedsSourceID(rec) || !rec.Mirror.SourceTopicID.IsZero())
	if rec == nil || wasMirrored || sourceID.IsZero() {
		return false
	}
	first, _ := image.Partition(id.Topic, 0)
	return first != nil && first.Mirror != nil && first.Mirror.SourceTopicID == sourceID
}

// IsSourceOfAll is IsSourceTopic for every partition of a topic.
func IsSourceOfAll(image *meta.Image, topic, sourceID types.TopicID) bool {
	for p := range image.PartitionsOf(topic) {
		if !IsSourceTopic(image, p.ID, sourceID) {
			return false
		}
	}
	return true
}

// FollowsSource reports whether a mirror copies a partition whose log the source still has. rec may be nil.
func FollowsSource(rec *meta.PartitionRecord, mirror string) bool {
	return rec != nil && rec.IsMirror() && rec.Mirror.Name == mirror && !IsOtherLog(rec)
}

// IsOtherLog reports whether a partition has failed because the source's log is not the mirrored one.
func IsOtherLog(rec *meta.PartitionRecord) bool {
	if rec == nil || rec.Mirror == nil || rec.Mirror.State != meta.MirrorFailed {
		return false
	}
	switch reason, _ := core.ReasonOf(rec.Mirror.Reason); reason {
	case core.TopicIDMismatch, core.OtherCluster, core.SourceTopicGone, core.UnrelatedLogs, core.SourceRewritten,
		core.SourceEpochRegressed, core.SourceInconsistent, core.AheadOfSource, core.TimelineUnknown:
		return true
	}
	return false
}

// SourceLoss returns the loss of the source's state, or nil if there is none.
func (link *Link) SourceLoss() *meta.SourceLoss {
	if e, ok := link.Node.Image().Mirror(link.Name); ok && e.Record.SourceLoss != nil {
		return e.Record.SourceLoss
	}
	return link.UnsavedLoss.Load()
}
