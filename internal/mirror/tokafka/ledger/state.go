package ledger

import (
	"path"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/host"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/vault"
)

// StateOf decides whether a vault entry is still needed. Purging, expiry, the removal for disk space and the conversion
// all follow it. isCurrent is false if the image may be outdated.
//
// The ledger's record decides if there is one. An entry without a record may not have been entered yet, so only
// its own files can release it.
func StateOf(image *meta.Image, isCurrent bool, e *vault.Entry) vault.State {
	stored, isEntered := image.LedgerEntry(path.Base(e.ID)) // a damaged entry's id includes its directory
	switch {
	case isEntered && (stored.Record == nil || stored.Record.IsOpen()):
		return vault.StateOwed
	case e.IsReplayed(), isEntered && e.Damaged == "" && IsWhollyDelivered(stored.Record):
		return vault.StateReplayed
	case isEntered:
		return vault.StateProtected
	case e.IsVerified():
		return vault.StateVerified
	case e.IsImported(), e.AtKafka != nil, FollowsLoss(image, e):
		return vault.StateProtected
	case e.Cause == log.CauseConsistent && e.DataRecords() > 0, isHeldGap(image, e):
		return vault.StateProtected
	case !isCurrent && e.Cause == log.CauseDivergence: // only the ledger shows that a follower's copy is of such a loss
		return vault.StateProtected
	}
	return vault.StateSaved
}

// isHeldGap reports whether an entry has the records before a gap, and its mirror has found that the source has lost
// its state or its settings. That may be why the source has deleted them.
func isHeldGap(image *meta.Image, e *vault.Entry) bool {
	mirror, exists := image.Mirror(e.GapOf)
	return exists && (mirror.Record.SourceLoss != nil || slices.Contains(mirror.Record.HeldRemovals, host.SyncConfigs))
}

// IsWhollyDelivered is false for the kinds that are closed although their replay has left records in the entry, such as
// those that were excluded.
func IsWhollyDelivered(r *meta.LedgerRecord) bool {
	wholeKinds := []string{meta.LedgerTail, meta.LedgerLost, meta.LedgerDeleted, meta.LedgerLeftover}
	return r != nil && r.State == meta.LedgerDelivered && slices.Contains(wholeKinds, r.Kind)
}

// FollowsLoss reports whether a mirror has made an entry because Kafka had lost its records in a crash or an unclean
// election.
func FollowsLoss(image *meta.Image, e *vault.Entry) bool {
	if e.Cause != log.CauseDivergence || e.OrderedBy != log.OrderedBySource || e.Records == 0 || len(e.Epochs) == 0 {
		return false
	}
	rec, _ := image.Partition(e.TopicID, e.Partition)
	if rec == nil || rec.Mirror == nil || !rec.Timelines.BeginsAtKafka() {
		return false
	}
	// A return has written the records that were here at a failover to Kafka again, or a rollback has given them up.
	return !slices.ContainsFunc(rec.Promotions, func(p meta.PromotionRecord) bool {
		return p.At <= e.At && e.To <= p.LogEnd && e.Epochs[len(e.Epochs)-1].Epoch <= p.LastMirroredEpoch
	})
}
