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
	f := fate.Facts{Entry: EntryOf(image, e)}
	stored, isEntered := image.LedgerEntry(path.Base(e.ID)) // a damaged entry's id includes its directory
	if isEntered {
		f.Record, f.IsEntered = stored.Record, true
	}
	return f
}

// EntryOf gathers what a vault entry's files say.
func EntryOf(image *meta.Image, e *vault.Entry) *fate.Entry {
	out := &fate.Entry{
		ID: e.ID, TopicPartition: types.TopicPartition{Topic: e.Topic, Partition: e.Partition},
		TopicID: e.TopicID, Cause: causes[e.Cause], From: e.From, To: e.To, At: e.At,
		Records: e.Records, DataRecords: e.DataRecords(), HasOnlyHidden: e.Hidden > 0 && e.DataRecords() == 0 && e.DamagedBytes == 0,
		IsDamaged: e.Damaged != "", IsReplayed: e.IsReplayed(), IsVerified: e.IsVerified(), MayBeOnlyCopy: mayBeOnlyCopy(image, e),
		FollowsSource: e.OrderedBy == log.OrderedBySource, FollowsLoss: FollowsLoss(image, e),
	}
	for _, r := range e.Replays {
		out.HasEndedReplay = out.HasEndedReplay || r.Topic == e.Topic && r.HasEnded()
		out.IsUndecided = out.IsUndecided || r.Topic == e.Topic && r.Undecided
		out.HasReachedGroups = out.HasReachedGroups || r.Delivered && r.HasEnded()
	}
	if at := e.AtKafka; at != nil {
		out.HasPlaceAtKafka, out.KafkaID, out.PromotedAt = true, at.TopicID, at.PromotedAt
		out.IsLost, out.IsUnprovable = at.Lost, at.Lost || at.MayExpire
		out.IsOverwritten = at.Overwritten && image.FeatureLevel(meta.FeatureMetadata) >= meta.LevelLatest
		out.KafkaFrom, out.KafkaTo = RangeAtKafka(*e)
	}
	if t := e.Truncated; t != nil {
		out.Truncated = &fate.TruncatedTail{FailedOverAt: t.FailedOverAt, Point: t.Point, HasRecords: t.Plain || len(t.Producers) > 0}
	}
	return out
}

// RangeAtKafka returns Kafka's offsets for an entry that has an AtKafka.
func RangeAtKafka(e vault.Entry) (from, to types.Offset) {
	from, to = e.KafkaOffset(e.From), e.KafkaOffset(e.To-1)+1
	if r := e.AtKafka.Renumbered; r != nil {
		return min(from, r.Begin), r.End
	}
	return from, to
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
	if rec == nil || rec.Mirror == nil || len(rec.Timelines.SinceKafka()) == 0 {
		return false
	}
	// A return has written the records that were here at a failover to Kafka again, or a rollback has given them up.
	return !slices.ContainsFunc(rec.Promotions, func(p meta.PromotionRecord) bool {
		return p.At <= e.At && e.To <= p.LogEnd && e.Epochs[len(e.Epochs)-1].Epoch <= p.LastMirroredEpoch
	})
}
