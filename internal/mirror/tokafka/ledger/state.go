package ledger

import (
	"path"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/fate"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/vault"
)

// StateOf returns the state that the vault reports for an entry. isCurrent is false if the image may be outdated.
func StateOf(image *meta.Image, isCurrent bool, e *vault.Entry) vault.State {
	f := FactsOf(image, e)
	f.IsOutdated = !isCurrent
	return vault.State(fate.Decide(f).State)
}

// FactsOf gathers what the fate of a vault entry depends on, apart from a return.
func FactsOf(image *meta.Image, e *vault.Entry) fate.Facts {
	f := fate.Facts{Entry: &fate.Entry{
		TopicPartition: types.TopicPartition{Topic: e.Topic, Partition: e.Partition},
		TopicID:        e.TopicID, Cause: causes[e.Cause], To: e.To, At: e.At,
		IsDamaged: e.Damaged != "", IsReplayed: e.IsReplayed(), IsVerified: e.IsVerified(), MayBeOnlyCopy: mayBeOnlyCopy(image, e),
		HasPlaceAtKafka: e.AtKafka != nil, IsUnprovable: e.AtKafka != nil && (e.AtKafka.Lost || e.AtKafka.MayExpire),
	}}
	stored, isEntered := image.LedgerEntry(path.Base(e.ID)) // a damaged entry's id includes its directory
	if isEntered {
		f.Record, f.IsEntered = stored.Record, true
	}
	return f
}

var causes = map[log.Cause]fate.Cause{
	log.CauseDivergence: fate.Divergence, log.CauseConsistent: fate.Consistent, log.CauseTimeline: fate.Returned,
	vault.CauseReturned: fate.Returned, vault.CauseSourceTail: fate.Tail, vault.CauseSourceOnly: fate.Older,
}

func mayBeOnlyCopy(image *meta.Image, e *vault.Entry) bool {
	return e.IsImported() || e.Cause == log.CauseConsistent && e.DataRecords() > 0 || FollowsLoss(image, e) || isHeldGap(image, e)
}

// isHeldGap reports whether an entry has the records before a gap, and its mirror has found that the source has lost
// its state or its settings. That may be why the source has deleted them.
func isHeldGap(image *meta.Image, e *vault.Entry) bool {
	mirror, exists := image.Mirror(e.GapOf)
	return exists && (mirror.Record.SourceLoss != nil || slices.Contains(mirror.Record.HeldRemovals, host.SyncConfigs))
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
