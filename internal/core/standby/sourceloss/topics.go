// Package sourceloss distinguishes ordinary deletions at a mirror's source from a loss of the
// source's state. A deleted topic leaves a kept copy, and a deleted ACL, user, quota or topic
// setting is removed here too. After a loss, the standby may hold the only copy of all of them.
package sourceloss

import (
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/mirror"
	"tidemark/internal/core/types"
)

// IsOrphan reports whether the source has deleted or recreated the topic of a partition that
// has not been failed over.
func IsOrphan(rec *meta.PartitionRecord) bool {
	return hasReason(rec, mirror.SourceTopicGone) || hasReason(rec, mirror.TopicIDMismatch)
}

// IsReplaced reports whether the source has a topic of the same name with another id. Without ids, a recreated topic
// cannot be told from one that has lost its records.
func IsReplaced(rec *meta.PartitionRecord) bool {
	return hasReason(rec, mirror.TopicIDMismatch) && HasSourceID(rec)
}

// HasSourceID is false for the copy of a topic that had no id at the source. A partition that has never reached its
// source has no records, and counts as having one.
func HasSourceID(rec *meta.PartitionRecord) bool {
	return rec != nil && rec.IsMirror() && (!rec.Mirror.SourceTopicID.IsZero() || len(rec.Timelines) == 0)
}

// IsKept reports whether a partition is the copy of a topic that the source deleted in the
// ordinary way and has not recreated. loss may be nil.
func IsKept(loss *meta.SourceLoss, topic string, rec *meta.PartitionRecord) bool {
	return hasReason(rec, mirror.SourceTopicGone) && !Includes(loss, topic)
}

// WasKept reports whether a partition was a kept copy when it was failed over.
func WasKept(rec *meta.PartitionRecord) bool {
	return rec != nil && rec.Writable && len(rec.Promotions) > 0 && rec.Promotions[len(rec.Promotions)-1].Coverage.SourceDeleted
}

// WasKeptTopic reports whether a topic was a kept copy when it was failed over, and not part of a loss of the source's
// state.
func WasKeptTopic(image *meta.Image, rec *meta.MirrorRecord, name string) bool {
	t, exists := image.TopicByName(name)
	if !exists {
		return false
	}
	first, _ := image.Partition(t.ID, 0)
	return WasKept(first) && !Includes(rec.SourceLoss, name)
}

// Includes reports whether a topic still existed when the source lost its state. loss may be nil.
func Includes(loss *meta.SourceLoss, topic string) bool {
	if loss == nil {
		return false
	}
	_, before := slices.BinarySearch(loss.DeletedBefore, topic)
	return !before
}

func hasReason(rec *meta.PartitionRecord, reason mirror.Reason) bool {
	if rec == nil || !rec.IsMirror() {
		return false
	}
	r, _ := mirror.ReasonOf(rec.Mirror.Reason)
	return r == reason
}

// Topics are a source's topic ids by name. An id is zero if it is unknown.
type Topics map[string]types.TopicID

// Has reports whether the topic is listed, and has the same id if both ids are known.
func (t Topics) Has(name string, id types.TopicID) bool {
	listed, ok := t[name]
	return ok && (listed == id || listed.IsZero() || id.IsZero())
}

// Vanished returns how many topics there were before if none of them is left now, and otherwise 0.
func Vanished(before, now Topics) int {
	for name, id := range before {
		if now.Has(name, id) {
			return 0
		}
	}
	return len(before)
}
