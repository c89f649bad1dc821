package mirror

import (
	"tidemark/internal/core/meta"
	"tidemark/internal/core/timeline"
)

// MarkFollowed notes that the Kafka for which a partition is fenced has the whole log, with the same offsets and epochs,
// and writes in higher epochs. The note ends with the fence, because this cluster may then use those epochs too.
func MarkFollowed(rec *meta.PartitionRecord) meta.PartitionRecord {
	out := rec.Clone()
	out.Fence.Followed = true
	return out
}

// knownList is the record's list, and the timeline that the source begins if it has followed the fenced log (R16).
func knownList(rec *meta.PartitionRecord, pol Policy, s Source, own *Own) timeline.List {
	if f := rec.Fence; f == nil || !f.Followed || f.ClusterID != s.ClusterID || pol.Rules.NoFollowed {
		return rec.Timelines
	}
	last, _ := own.LastEpoch()
	return rec.Timelines.FollowedBy(s.ClusterID, sourceTopic(s, pol), last, own.LogEnd)
}

// HasJustFollowed reports whether a mirror has yet to fetch from a Kafka that has followed its log. Unlike another new mirror,
// it is known to lack only what lies beyond its end.
func HasJustFollowed(rec *meta.PartitionRecord) bool {
	return rec.IsMirror() && rec.Timelines.EndsFollowed() && len(rec.Mirror.Before) == len(rec.Timelines)-1
}
