package returnplan

import (
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
)

// IsCommittedHere reports whether a transaction is committed here and not at Kafka, or still can be.
func IsCommittedHere(s writeback.Survey) bool { return s.CommittedHere }

// HasLostUpdates reports whether Kafka may have values of a compacted topic whose successors have expired here.
func (t *TopicDraft) HasLostUpdates() bool {
	return t.Compact && slices.ContainsFunc(t.Surveys, writeback.Survey.SkipsWrites)
}

// MayLackTombstones reports whether compaction may have removed tombstones of keys that Kafka still has, under a
// delete.retention.ms. A topic that is no longer compacted still has the gaps.
func (t *TopicDraft) MayLackTombstones(retention types.Millis) bool {
	mayHaveExpired := t.Compact
	if failover := t.Partitions[0].Failover; failover != nil {
		mayHaveExpired = t.Whole.Facts.Now-failover.At >= retention
	}
	for n, s := range t.Surveys {
		local := t.Partitions[n]
		areKept := local.KeepsTombstones && s.Shared() >= local.Failover.LogEnd
		if mayHaveExpired && !areKept && s.Backlog.Gaps > 0 && s.KafkaStart < s.KafkaEnd {
			return true
		}
	}
	return false
}

// isRecreatedAtKafka reports whether Kafka's topic is the successor of the mirrored one, and not made by a return.
func (t *TopicDraft) isRecreatedAtKafka() bool {
	f := t.Whole.Facts
	return t.At != nil && f.IsSource() && t.Promotions > 0 && !t.WasMirrored && !f.followsAbort()
}

// whyAppendMisplaces returns the value of writeback.TopicFacts.Misplaces.
func (t *TopicDraft) whyAppendMisplaces() string {
	// A few records out of order do not justify a rebuild, unless they decide the values of keys.
	orderMatters := t.Compact || t.isRecreatedAtKafka()
	var bothWrote, lost bool
	for n, s := range t.Surveys {
		if s.TailRecords == 0 {
			continue
		}
		if t.Compact && t.WasMirrored && s.Shared() < s.End && t.hasLateTail(n) {
			bothWrote = true
		}
		if failover := t.Partitions[n].Failover; failover != nil && max(s.Shared(), s.Start) < failover.LogEnd {
			lost = true
		}
	}
	switch {
	case t.keepsFailedCommit():
		return "Kafka has committed a transaction that its producer was told had failed, and an append would keep it"
	case t.hasTwoSchemaHistories():
		return "both clusters have registered schemas, and an append could define an id twice"
	case bothWrote:
		return "both clusters have accepted writes, and an append would put older values after Kafka's"
	case lost && orderMatters:
		return "Kafka has lost mirrored records, and an append would put them after its newer ones"
	}
	return ""
}

// applicationFacts returns what the advice on the topic's mode and replay depends on.
func (t *TopicDraft) applicationFacts() writeback.TopicFacts {
	f := writeback.TopicFacts{
		Name: t.Name, Mode: t.Plan.Mode, Consumed: len(t.Readers) > 0,
		CommittedHere: slices.ContainsFunc(t.Surveys, IsCommittedHere),
		NeedsRebuild:  t.NeedsRebuild, Misplaces: t.whyAppendMisplaces(),
		ExtraPartitions: t.At != nil && t.At.Partitions > len(t.Surveys),
		// In a changelog, a transaction without offsets can store state that was derived from input.
		Divisible: !t.Compact,
	}
	retention := t.DeleteRetentionMs
	atFailover := presentConfigs(t.Target.Configs).Number("delete.retention.ms") // Kafka still has that value
	if t.Target.Failure == nil && atFailover >= 0 {
		retention = min(retention, types.Millis(atFailover))
	}
	f.LostTombstones = t.HasLostUpdates() || t.MayLackTombstones(retention)
	for _, s := range t.Surveys {
		f.Writers.Add(s.Writers)
		f.Transactional = f.Transactional || s.TailTransactional || s.Backlog.Transactional
	}
	f.KeepsTail = f.Writers.Any()
	for _, local := range t.Partitions {
		for _, tail := range local.Tails {
			f.Writers.Add(tail.Writers)
			f.Truncated = true
			f.Transactional = f.Transactional || len(tail.Writers.Producers) > 0
		}
	}
	f.TailDeleted = f.Writers.Plain && (t.tailPrecedesDeletion || t.IsRecreated && t.Plan.Mode == meta.ModeRebuild)
	keepsRecords := slices.ContainsFunc(t.Plan.Partitions, func(p meta.ReturnPartition) bool {
		return p.End > 0 && !planrecord.Empties(t.Plan.Mode, p)
	})
	isChosen := t.Plan.Recreates() || t.Whole.Draft.way().Truncates || planrecord.Covers(t.Whole.Request.Append, t.Name)
	isWrong := f.NeedsRebuild != "" || f.LostTombstones && keepsRecords
	if isWrong && !isChosen {
		f.Mode = ""
	}
	return f
}
