package returnplan

import (
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
)

// A topic is continued if Kafka's log is a prefix of the one here. Otherwise the operator chooses between an append and
// a rebuild, and writeback.Advise recommends one.

// chooseMode returns the topic's mode. It returns none, and blocks, if the operator has to choose.
func (t *topic) chooseMode() string {
	r, chosen := t.p.request, ""
	if planrecord.Has(r.Rebuild, t.Name) {
		chosen = meta.ModeRebuild
	} else if planrecord.Has(r.Append, t.Name) {
		chosen = meta.ModeAppend
	}
	mode, err := writeback.Mode(t.at != nil, chosen, t.surveys, t.mayLackTombstones(t.DeleteRetentionMs))
	// With equal offsets, a continued log gets the local log start, which removes the outdated values.
	keepsOlder := mode == meta.ModeAppend || mode == meta.ModeContinue && planrecord.Covers(r.Renumber, t.Name)
	if chosen == "" && keepsOlder && t.hasLostUpdates() {
		mode, err = "", writeback.ErrOutdated
	}
	lacksCommits := slices.ContainsFunc(t.surveys, isCommittedHere) && !planrecord.Recreates(mode)
	switch {
	case t.earlier != nil && writeback.HasFillerRecords(*t.earlier) && mode != meta.ModeRebuild:
		t.add(blocker("fillers-left", "An aborted return may have left placeholder records at Kafka. Choose --rebuild for"))
		return meta.ModeRebuild
	case lacksCommits && chosen == meta.ModeAppend: // the operator gives them up by naming the topic
		t.add(noteCommittedHere)
	case lacksCommits:
		t.add(blockCommittedHere)
		return ""
	case err != nil && planrecord.Has(r.Append, planrecord.AllTopics):
		return meta.ModeAppend
	case err != nil:
		t.add(blocker("choose-mode", "Choose --append or --rebuild for each topic that %v", err))
	}
	return mode
}

func isCommittedHere(s writeback.Survey) bool { return s.CommittedHere }

// hasLostUpdates reports whether Kafka may have values of a compacted topic whose successors have expired here.
func (t *topic) hasLostUpdates() bool {
	return t.Compact && slices.ContainsFunc(t.surveys, writeback.Survey.SkipsWrites)
}

// mayLackTombstones reports whether compaction may have removed tombstones of keys that Kafka still has, under a
// delete.retention.ms. A topic that is no longer compacted still has the gaps.
func (t *topic) mayLackTombstones(retention types.Millis) bool {
	mayHaveExpired := t.Compact
	if failover := t.Partitions[0].Failover; failover != nil {
		mayHaveExpired = t.p.facts.Now-failover.At >= retention
	}
	for n, s := range t.surveys {
		local := t.Partitions[n]
		areKept := local.KeepsTombstones && s.Shared() >= local.Failover.LogEnd
		if mayHaveExpired && !areKept && s.Backlog.Gaps > 0 && s.KafkaStart < s.KafkaEnd {
			return true
		}
	}
	return false
}

// chooseNumbering decides whether the topic is renumbered, and whether that continues an aborted return.
func (t *topic) chooseNumbering() {
	plan, earlier := t.plan, t.earlier
	plan.Renumber = planrecord.Covers(t.p.request.Renumber, t.Name)
	for n, s := range t.surveys {
		if plan.Renumber && s.Forecast != nil {
			dense := *s.Forecast
			dense.Bytes -= dense.Fillers
			dense.Fillers = 0
			t.surveys[n].Forecast = &dense
		}
	}
	if plan.Recreates() || earlier == nil || !earlier.Renumber {
		return
	}
	hasCopied := slices.ContainsFunc(t.surveys, func(s writeback.Survey) bool { return s.Renumbered })
	switch {
	case !hasCopied && earlier.Mode != meta.ModeRebuild: // a rebuild has already renumbered the groups' offsets
		return
	case slices.ContainsFunc(t.surveys, func(s writeback.Survey) bool { return s.Spoiled }):
		t.add(blocker("renumber-spoiled",
			"The records that an aborted return has renumbered no longer fit those here. Choose --rebuild for"))
	case !plan.Renumber:
		t.p.halfRenumbered = append(t.p.halfRenumbered, t.Name)
		t.add(blocker("renumber-begun", "An aborted return has renumbered records at Kafka. "+
			"Continue with --renumber, or choose --rebuild, for"))
	}
	plan.Series = earlier.Series
	if plan.Mode == meta.ModeAppend && earlier.Mode != meta.ModeAppend && !planrecord.Covers(t.p.request.Append, t.Name) {
		plan.Mode = meta.ModeContinue
	}
}

// isRecreatedAtKafka reports whether Kafka's topic is the successor of the mirrored one, and not made by a return.
func (t *topic) isRecreatedAtKafka() bool {
	f := t.p.facts
	return t.at != nil && f.IsSource() && t.Promotions > 0 && !t.WasMirrored && !f.followsAbort()
}

// whyAppendMisplaces returns the value of writeback.TopicFacts.Misplaces.
func (t *topic) whyAppendMisplaces() string {
	// A few records out of order do not justify a rebuild, unless they decide the values of keys.
	orderMatters := t.Compact || t.isRecreatedAtKafka()
	var replayed, bothWrote, lost bool
	for n, s := range t.surveys {
		replayed = replayed || s.TailReplayed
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
	case replayed:
		return "Kafka's unmirrored records were replayed here, and an append would double them"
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
func (t *topic) applicationFacts() writeback.TopicFacts {
	f := writeback.TopicFacts{
		Name: t.Name, Mode: t.plan.Mode, Consumed: len(t.readers) > 0,
		CommittedHere: slices.ContainsFunc(t.surveys, isCommittedHere),
		NeedsRebuild:  t.needsRebuild, Misplaces: t.whyAppendMisplaces(),
		ExtraPartitions: t.at != nil && t.at.Partitions > len(t.surveys),
		// In a changelog, a transaction without offsets can store state that was derived from input.
		Divisible: !t.Compact,
	}
	retention := t.DeleteRetentionMs
	atFailover := presentConfigs(t.target.Configs).Number("delete.retention.ms") // Kafka still has that value
	if t.target.Failure == nil && atFailover >= 0 {
		retention = min(retention, types.Millis(atFailover))
	}
	f.LostTombstones = t.hasLostUpdates() || t.mayLackTombstones(retention)
	for _, s := range t.surveys {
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
	f.TailDeleted = f.Writers.Plain && (t.tailPrecedesDeletion || t.IsRecreated && t.plan.Mode == meta.ModeRebuild)
	keepsRecords := slices.ContainsFunc(t.plan.Partitions, func(p meta.ReturnPartition) bool {
		return p.End > 0 && !planrecord.Deletes(t.plan.Mode, p)
	})
	isChosen := t.plan.Recreates() || planrecord.Covers(t.p.request.Append, t.Name)
	isWrong := f.NeedsRebuild != "" || f.LostTombstones && keepsRecords
	if isWrong && !isChosen {
		f.Mode = ""
	}
	return f
}
