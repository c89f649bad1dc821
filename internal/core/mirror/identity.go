package mirror

import (
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

// A source without topic ids cannot say whether a topic was recreated. Its copy
// has a locally generated id and a zero SourceTopicID, and identity rests on the
// records. When an upgrade gives the topic an id, it becomes the SourceTopicID
// once the logs have been compared; the local id never changes.

// recreated is stored as the partition's reason and recognized by wasDeleted, so its text must not change.
var recreated = trouble{reason: TopicIDMismatch, detail: "the source's topic appears to have been recreated: its records do not match this copy"}

// SameTopic reports whether the topic that the source shows with the given id (zero
// if it has none) is known to be the one this partition copies. m may be nil.
func SameTopic(m *meta.MirrorState, local, source types.TopicID) bool {
	return isKnownID(m, local, source) && (m == nil || !wasDeleted(m))
}

func isKnownID(m *meta.MirrorState, local, source types.TopicID) bool {
	return source.IsZero() || source == local || m != nil && source == m.SourceTopicID
}

// lacksSourceID reports whether the partition began mirroring a topic that had no id.
func lacksSourceID(rec *meta.PartitionRecord) bool {
	return rec.IsMirror() && isAdopted(rec) && rec.Mirror.SourceTopicID.IsZero()
}

// NeedsSourceID is lacksSourceID for a partition that may have been promoted since. rec may be nil.
func NeedsSourceID(rec *meta.PartitionRecord) bool {
	return rec != nil && rec.Mirror != nil && isAdopted(rec) && rec.Mirror.SourceTopicID.IsZero()
}

// MayHaveGainedID reports whether a topic of a cluster can be the one that a promoted partition has mirrored while it
// had no id. Only their records can show that it is. rec may be nil.
func MayHaveGainedID(rec *meta.PartitionRecord, clusterID string, id types.TopicID) bool {
	made := rec.LastPromotion()
	if made == nil || !rec.Writable || rec.Mirror == nil || made.SourceClusterID != clusterID || made.CutoverAt != 0 {
		return false
	}
	return rec.Mirror.SourceTopicID == id || NeedsSourceID(rec) && !made.SourceMadeAgain
}

// wasDeleted reports whether a topic without an id was seen to be deleted or
// recreated. The stored reason is the only memory of that, so nothing may replace
// it until a batch has been found equal.
func wasDeleted(m *meta.MirrorState) bool {
	reason, _ := ReasonOf(m.Reason)
	return m.SourceTopicID.IsZero() && (reason == SourceTopicGone || m.Reason == recreated.text())
}

// gainedID reports whether the source shows an id that has yet to be accepted.
func (p *Partition) gainedID(s Source) bool {
	return lacksSourceID(p.rec) && !isKnownID(p.rec.Mirror, p.policy.TopicID, s.TopicID)
}

// stopIfRecreated fails the partition if the source's topic may be a new one and no
// batch has shown otherwise. It runs before the log is changed or extended.
func (p *Partition) stopIfRecreated(own *Own, out *Effects) bool {
	if !lacksSourceID(p.rec) || p.source.TopicID == p.policy.TopicID || p.matched || own.IsEmpty() {
		return false
	}
	// Only an election can shorten a log, and it raises the leader epoch.
	last, _ := own.LastEpoch()
	noElection := p.source.LeaderEpoch >= 0 && p.source.LeaderEpoch <= last
	shortened := p.cutAt() < own.LogEnd
	// A restarting broker briefly hides its topics. If retention has left nothing to
	// compare, an unchanged log start shows the same log: a new one starts at 0.
	m := p.rec.Mirror
	sameStart := m.Reason != recreated.text() && m.SourceStart > 0 && m.SourceStart == p.source.LogStart
	if wasDeleted(m) && (shortened || !sameStart) || shortened && (noElection || p.gainedID(p.source)) {
		p.failWith(recreated, out)
		return true
	}
	return false
}

// asRecreated names the cause when a topic whose identity is in doubt does not continue the copy.
func (p *Partition) asRecreated(t trouble) trouble {
	switch t.reason {
	case SourceRewritten, SourceEpochRegressed, SourceGap:
		if wasDeleted(p.rec.Mirror) || t.reason == SourceRewritten && p.gainedID(p.source) {
			return recreated
		}
	}
	return t
}

// restarted is NewMirrored for a partition that may have been mirrored before. It
// keeps what describes the log rather than the mirror.
func restarted(rec *meta.PartitionRecord, r StartRequest) *meta.MirrorState {
	m := NewMirrored(r.Mirror, r.StartID)
	if rec.Mirror != nil {
		m.SourceTopicID, m.ChosenStart = rec.Mirror.SourceTopicID, rec.Mirror.ChosenStart
		m.Rewrites = rec.Mirror.Rewrites
	}
	return m
}
