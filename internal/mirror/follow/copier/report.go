package copier

import (
	"maps"
	"slices"
	"time"

	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/batch"
)

// passing are the reasons of a partition that only waits: for the source to be
// reached, to elect, to adopt its own source's list, or to catch up.
var passing = map[core.Reason]bool{
	core.SourceUnreachable: true, core.SourceLeaderMoved: true, core.SourceNotReady: true, core.SourceThrottled: true, core.Reason(core.AheadOfMirror): true,
}

// Describe adds what the copier knows beyond the record.
func (c *Copier) Describe(p *status.PartitionStatus) {
	s := c.status.Load()
	switch {
	case s == nil:
		return
	case s.offline != "":
		p.State, p.Reason = meta.MirrorFailed, string(core.LogOffline)+": "+s.offline
		return
	}
	// The copier may not have seen the record that is shown here: of its state
	// only the moment of R21 counts, and of a paused partition no trouble.
	if s.State == meta.MirrorEpochFencing && p.State == meta.MirrorMirroring {
		p.State = s.State
	}
	if s.Reason != "" && p.State != meta.MirrorPaused {
		reason := s.Reason
		if reason == core.SourceTopicGone && p.State != meta.MirrorFailed {
			reason = core.SourceLeaderMoved // it is no failure, and becomes a kept copy once the deletion is recorded
		}
		if !passing[reason] {
			p.State = meta.MirrorFailed // not worth a write of the record, but a failure all the same
		}
		p.Reason = string(reason)
		if s.Detail != "" {
			p.Reason += ": " + s.Detail
		}
	}
	if c.isHeldByMetadata(s) && p.State != meta.MirrorPaused && p.State != meta.MirrorFailed {
		p.State = meta.MirrorFailed
		p.Reason = string(core.LocalError) + ": copying waits for a write to the metadata store; see tidemark cluster status"
	}
	if p.Reason == "" && c.isUnchecked() {
		p.Reason = c.uncheckedReason()
	}
	f := s.Facts
	p.SrcEpoch = max(p.SrcEpoch, f.LeaderEpoch)
	if f.SeenAt < 0 {
		return
	}
	if f.Start >= 0 {
		p.SrcStart = f.Start
		p.PendingDeletion = c.pendingDeletion(p.Start, p.End, f.Start)
	}
	if f.End >= 0 {
		p.SrcEnd = f.End
		p.LagRecords = max(int64(p.SrcEnd-p.End), 0)
		p.LagBytes, p.LagMs = s.Lag.Bytes, int64(s.Lag.Millis)
		if p.LagRecords == 0 {
			p.LagBytes, p.LagMs = 0, 0
		} else if s.Lag.Records > 0 {
			p.LagMs += int64(c.now() - s.at) // nothing has come since
		}
	}
}

// metadataTimeout is how long a partition may wait for a metadata write before it counts as not copying.
const metadataTimeout types.Millis = 15_000

func (c *Copier) isHeldByMetadata(s *shown) bool {
	return s.AwaitsMetadata && c.now()-s.proposedAt > metadataTimeout
}

// Coverage compares the log start with the source's. It needs a fetch response, because the
// stored source offsets can be older than the log.
func (c *Copier) Coverage(state *meta.MirrorState, logStart types.Offset) (cov meta.Coverage) {
	reason, _ := core.ReasonOf(state.Reason)
	cov.SourceDeleted, cov.Unchecked = reason == core.SourceTopicGone, c.isUnchecked()
	if seen := c.seen.Load(); seen != nil && seen.start >= 0 && seen.start < logStart && !cov.SourceDeleted {
		wanted := max(c.link.WantedFrom(c.tp.Topic, state, logStart), seen.start)
		cov.BelowStart, cov.Omitted = int64(logStart-wanted), int64(wanted-seen.start)
	}
	return cov
}

// IsStalled reports whether a partition led here has lost, or not yet made, contact with its source log.
// Every partition of a nil set is stalled.
func (set *Set) IsStalled(id meta.PartitionID) bool {
	if set == nil {
		return true
	}
	c := set.Copier(id)
	return c == nil || c.isStalled(c.status.Load())
}

func (c *Copier) isStalled(s *shown) bool {
	if s == nil || c.seen.Load() == nil || c.isHeldByMetadata(s) {
		return true
	}
	return s.Reason != "" && s.Reason != core.SourceThrottled
}

// RecordSourceRange gives the history the offsets of the last fetch response. The source sends one
// whenever the log start moves, also for an idle partition.
func (c *Copier) RecordSourceRange() {
	s := c.status.Load()
	if s == nil || s.offline != "" {
		return
	}
	fetched := s.Facts.SeenAt >= 0 && s.Facts.Start >= 0
	switch {
	case s.Reason == core.SourceTopicGone, s.Reason == core.TopicIDMismatch: // the source has no further record of it
	case s.Reason == core.SourceLeaderMoved: // that passes long before the next call
	case fetched && (s.Reason == core.UncheckedGaps || !c.isStalled(s)):
		c.link.Past.SeeSource(c.id, s.Facts.Start, max(s.Facts.End, 0))
	case fetched, s.Reason == core.SourceUnreachable:
		c.link.Past.SeeSource(c.id, types.NoOffset, types.NoOffset)
	}
}

// ConfirmedIn returns the source's leader epoch in which a partition has been compared and is being fetched, or 0.
// The set may be nil.
func (set *Set) ConfirmedIn(id meta.PartitionID) types.LeaderEpoch {
	if set == nil {
		return 0
	}
	c := set.Copier(id)
	if c == nil {
		return 0
	}
	s := c.status.Load()
	if s == nil {
		return 0
	}
	return s.confirmedIn
}

// Progress adds what the copier knows to what the partition's record says: whether anything
// was copied, and when the source was last seen.
func (c *Copier) Progress(state *meta.MirrorState) (copied bool, seenAt types.Millis) {
	if s := c.status.Load(); s != nil {
		return state.Copied || s.Facts.Copied, max(state.SourceSeenAt, s.Facts.SeenAt, c.sightedAt())
	}
	return state.Copied, state.SourceSeenAt
}

// CompleteAt returns the recovery point of a log that ends at an offset: everything that the source had
// committed by then lies below it. It is -1 if unknown. stored is what the metadata has, and c may be nil.
func (c *Copier) CompleteAt(end types.Offset, stored meta.SourceOffsets) types.Millis {
	at := core.DatedEnd{End: stored.End, SeenAt: stored.SeenAt}.AbsentAt(end)
	if c == nil {
		return at
	}
	if s := c.status.Load(); s != nil {
		at = max(at, s.Held.AbsentAt(end), s.Facts.DatedEnd().AbsentAt(end))
	}
	c.noteStill()
	return max(at, c.sights.absentAt(end))
}

// SourceEnd returns a partition's end at the source, and when that was last seen. The time is 0 if it is unknown.
func (set *Set) SourceEnd(id meta.PartitionID) (types.Offset, types.Millis) {
	c := set.Copier(id)
	if !c.HasSeenSource() {
		return 0, 0
	}
	return c.seen.Load().end, max(c.sightedAt(), c.GrewAt())
}

// LongestWait returns how long a fetch of this node may wait at the source.
func (set *Set) LongestWait() time.Duration {
	set.mu.Lock()
	partitions := len(set.copiers)
	set.mu.Unlock()
	s := set.link.Settings()
	wait, limit := time.Duration(s.FetchMaxWaitMs)*time.Millisecond, time.Duration(s.FetchIdleWaitMs)*time.Millisecond
	if client := set.link.Client; client != nil { // its properties take precedence
		wait = client.Config().FetchMaxWait
	}
	return idleWait(wait, partitions, limit)
}

// noteTransactions looks for the mirror's first transactional batch. A short transaction arrives
// together with its marker, so it is never seen open.
func (set *Set) noteTransactions(batches []byte) {
	for it := batch.Iterate(batches); !set.copiedTransaction.Load() && it.Next(); {
		if it.Header.IsTransactional() {
			set.copiedTransaction.Store(true)
		}
	}
}

// CopiedTransaction reports whether this node has copied a transactional batch since it started.
func (set *Set) CopiedTransaction() bool { return set.copiedTransaction.Load() }

// HasOpenTransactions reports whether a replica on this node holds an open transaction.
func (set *Set) HasOpenTransactions() bool {
	if count := set.link.OpenTransactionLogs; count != nil && count() == 0 {
		return false
	}
	set.mu.Lock()
	defer set.mu.Unlock()
	for _, c := range set.copiers {
		if v, open := c.part.View(); open && v.LastStable < v.HighWatermark {
			return true
		}
	}
	return false
}

// SourceIsMirror reports whether any source partition is itself a mirror.
func (set *Set) SourceIsMirror() bool {
	set.mu.Lock()
	copiers := set.sorted // never changed in place
	if copiers == nil {   // sorting would cost more than the search
		copiers = slices.Collect(maps.Values(set.copiers))
	}
	set.mu.Unlock()
	return slices.ContainsFunc(copiers, func(c *Copier) bool {
		leader := c.leader.Load()
		return leader != nil && leader.isMirror
	})
}
