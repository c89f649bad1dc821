package planning

import (
	"cmp"
	"context"
	"slices"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/txnhistory"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/kafkareturn/localstate"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
	"tidemark/internal/protocol/source"
)

var replayNotes = map[string]note.Note{
	meta.ReplayAll: noteReplay.Explains("Afterwards, `vault replay --return` writes these topics' unmirrored records to Kafka again"),
	meta.ReplayPart: noteReplay.Explains("Afterwards, `vault replay --return` writes these topics' unmirrored records to Kafka again, " +
		"without the output of exactly-once applications"),
	meta.ReplayNone: detail("rewritten", "These topics' unmirrored records are output of exactly-once applications, "+
		"which derive it from their input again. A replay would double records, so `vault replay --return` leaves out"),
	meta.ReplayReview: loss("withheld",
		"These topics' unmirrored records may be output of exactly-once applications, or have input or output that stays at Kafka. "+
			"Review them: a replay might double records, so `vault replay --return` leaves out"),
}

// planReplays recommends modes and replays for whole applications.
func (p *planner) planReplays(ctx context.Context, groups tasks.GroupSet) {
	facts := p.topicFacts(groups)
	var commits writeback.Commits
	if slices.ContainsFunc(facts, func(t writeback.TopicFacts) bool { return t.Mode == "" || t.Writers.Any() }) {
		commits = p.findCommits(ctx, facts, groups)
	}
	if len(p.truncated.tails) > 0 && p.ret.ClusterID != p.rec.SourceClusterID { // the commits are at the old Kafka
		commits.Incomplete = true
	}
	commits.TwoPhase = p.twoPhase
	advice := writeback.Advise(facts, commits)
	for i, t := range facts {
		a, shown := advice[t.Name], &p.shown.Topics[i]
		if t.Mode == "" {
			shown.Recommended, shown.Why = a.Mode, a.Why
		}
		if a.NeedsPartitions && t.Mode != meta.ModeRebuild { // a rebuild has asked for them
			p.requirePartitions(t.Name)
		}
		planned := &p.ret.Topics[i]
		if planned.Mode == "" {
			continue
		}
		a.Replay = p.replayOfLiveTail(planned, a.Replay)
		shown.Replay = a.Replay
		if t.Mode == meta.ModeAppend && shown.TailRecords > 0 {
			p.notes.AddFor(loss("not-exactly-once", "These exactly-once applications may miss or repeat records, "+
				"because a topic of theirs is appended to and not rebuilt"), a.Groups...)
		}
		if t.Mode == meta.ModeAppend && t.Misplaces != "" {
			p.notes.AddFor(loss("append-misplaces", "Only --rebuild gives the right records, because %s, in", t.Misplaces), t.Name)
		}
		if p.twoPhase && isShifted(planned) {
			p.notes.AddFor(noteShiftsSavepoint, t.Name)
		}
		if a.Replay != "" {
			p.planReplay(planned, a)
		}
		if localstate.StoresAdvice(p.image) {
			planned.Replay = mergeReplays(p.abortedReplay(*planned), planned.Replay)
		}
		if planned.Replay != nil && shown.Compacted && localstate.FeatureLevel(p.env) >= meta.LevelFaithful {
			replay := *planned.Replay
			replay.Divergences = p.divergences(planned)
			planned.Replay = &replay
		}
	}
}

// divergences says where the records begin that were written here after the failover. An aborted return's still hold.
func (p *planner) divergences(t *meta.ReturnTopic) (all []meta.Divergence) {
	for n, s := range p.surveys[t.Name] {
		d := meta.Divergence{Offset: s.Shared(), Compacted: s.NewerGaps > 0}
		if len(s.Map) > 0 && !s.Renumbered { // an aborted return has appended to an earlier tail
			d.Offset, d.Compacted = min(d.Offset, s.Map[0].Above), true
		}
		if earlier := t.Replay.Divergences; n < len(earlier) {
			d.Offset, d.Compacted = min(d.Offset, earlier[n].Offset), true
		}
		rec, _ := p.image.Partition(t.ID, int32(n))
		if failover := rec.LastPromotion(); failover != nil {
			d.At = failover.At
			// Mirrored records that Kafka has lost are older than whatever it has instead.
			d.Renumbered = d.Offset < failover.LogEnd && !t.Renumber // the cutover sets it for such a topic
			d.Offset = max(d.Offset, failover.LogEnd)
		}
		if hold := p.image.TombstoneHold(rec, p.env.Node.Now(), meta.LongestStayMs); hold != nil && hold.LogEnd <= d.Offset {
			d.Stay = &meta.StayRecords{From: d.Offset}
		}
		d.Trimmed = s.Start > d.Offset
		all = append(all, d)
	}
	return all
}

// abortedReplay returns the advice for a tail that an aborted return has already deleted at Kafka, or nil.
func (p *planner) abortedReplay(t meta.ReturnTopic) *meta.TailReplay {
	if earlier := p.earlier(t.Name); earlier != nil {
		return earlier.Replay
	}
	last := p.rec.Return.Topic(t.Name)
	if last == nil || p.rec.Return.Phase != meta.ReturnAborted || last.ID != t.ID || last.Promotions != t.Promotions || last.KafkaID == t.KafkaID {
		return nil
	}
	return last.Replay
}

// mergeReplays combines the advice for two tails of a topic. Either may be nil.
func mergeReplays(a, b *meta.TailReplay) *meta.TailReplay {
	if a == nil || b == nil {
		return cmp.Or(a, b)
	}
	merged := &meta.TailReplay{Scope: meta.ReplayPart, Rewritten: slices.Compact(slices.Sorted(slices.Values(slices.Concat(a.Rewritten, b.Rewritten)))), Older: a.Older || b.Older}
	merged.Divergences = a.Divergences
	if a.Scope == b.Scope {
		merged.Scope = a.Scope
	} else if a.Scope == meta.ReplayReview || b.Scope == meta.ReplayReview {
		merged.Scope = meta.ReplayReview
	}
	return merged
}

func (p *planner) planReplay(t *meta.ReturnTopic, a writeback.Advice) {
	if cut := p.rec.Cut; cut == nil || cut.StartID != p.rec.StartID || !cut.Groups.Covered {
		p.notes.AddFor(loss("inconsistent-failover", "No consistent failover covered the offsets of these "+
			"applications, so they may have missed or repeated records at the failover point"), a.Groups...)
	}
	if !localstate.StoresAdvice(p.image) && a.Replay != meta.ReplayAll {
		p.notes.AddFor(note.Before.Of("upgrade").Asks("Run `tidemark cluster upgrade` first. "+
			"Otherwise `vault replay --return` can double records, unless its --only leaves out"), t.Name)
		return
	}
	p.notes.AddFor(replayNotes[a.Replay], t.Name)
	if localstate.StoresAdvice(p.image) {
		older := slices.ContainsFunc(p.surveys[t.Name], func(s writeback.Survey) bool { return s.KafkaStart < min(s.Start, s.Tail) })
		t.Replay = &meta.TailReplay{Scope: a.Replay, Rewritten: a.Rewritten, Older: older}
	}
}

// topicFacts describes the planned topics, in their order.
func (p *planner) topicFacts(groups tasks.GroupSet) (facts []writeback.TopicFacts) {
	consumed := map[string]bool{}
	for _, g := range groups.Moving {
		for _, o := range g.Offsets {
			consumed[o.Topic] = true
		}
	}
	for _, t := range p.ret.Topics {
		f, surveys := writeback.TopicFacts{Name: t.Name, Mode: t.Mode, Consumed: consumed[t.Name]}, p.surveys[t.Name]
		f.CommittedHere = hasCommittedHere(surveys)
		local, _ := p.image.Topic(t.ID)
		f.LostTombstones = p.hasLostUpdates(local, surveys)
		f.NeedsRebuild = p.changes.rebuilds[t.Name]
		f.Misplaces = p.whyAppendMisplaces(local, surveys)
		expire := p.tombstonesExpire(local) || p.tombstonesExpiredEarlier(local)
		for n, s := range surveys {
			f.Writers.Add(s.Writers)
			f.TailDeleted = f.TailDeleted || s.Writers.Plain && t.DropsTail(n)
			f.Transactional = f.Transactional || s.TailTransactional || s.Backlog.Transactional
			f.LostTombstones = f.LostTombstones || s.Backlog.Gaps > 0 && s.KafkaStart < s.KafkaEnd && expire
		}
		p.addTruncated(&f, &t)
		if at := p.view.Topics[t.Name]; at != nil {
			f.ExtraPartitions = len(at.Partitions) > len(surveys)
		}
		if isWrong := f.NeedsRebuild != "" || f.LostTombstones && keepsRecords(t); isWrong && p.isModeOpen(t) {
			f.Mode = ""
		}
		facts = append(facts, f)
	}
	return facts
}

// findCommits reads which producers commit offsets at Kafka.
func (p *planner) findCommits(ctx context.Context, facts []writeback.TopicFacts, groups tasks.GroupSet) writeback.Commits {
	// Kafka does not list the groups that the user is denied. The modes, and so the grants, must not change once it does.
	// Nor does it list those that have expired there since they wrote a tail.
	known := slices.Clone(groups.AtKafka)
	hasTransactions := slices.ContainsFunc(facts, func(t writeback.TopicFacts) bool { return len(t.Writers.Producers) > 0 })
	for _, name := range groups.Names {
		mayBeUnlisted := hasTransactions || p.needed[onGroup(name)] != nil
		if mayBeUnlisted && !planrecord.Has(groups.AtKafka, name) {
			known = append(known, name)
		}
	}
	if len(known) == 0 {
		return writeback.Commits{}
	}
	var tails writeback.TailWriters
	for _, t := range facts {
		tails.Add(writeback.TailWriters{FirstCommitAt: t.Writers.FirstCommitAt})
	}
	since := cmp.Or(tails.FirstCommitAt, p.env.Node.Now()) - longestTransactionMs
	commits, err := p.readCommits(ctx, known, since)
	if err != nil && slices.ContainsFunc(facts, func(t writeback.TopicFacts) bool { return t.Transactional }) {
		p.notes.Add(warning("applications-unknown", "Cannot read Kafka's %s, "+
			"so it is unproven which topics belong to exactly-once applications: %v.", txnhistory.OffsetsTopic, err))
		if source.CodeOf(err) == source.CodeTopicAuthorizationFailed {
			p.proving.add(onTopic(txnhistory.OffsetsTopic), acl.Read)
		}
	}
	for i, c := range commits.List {
		commits.List[i].Moves = planrecord.Has(groups.Names, c.Group)
	}
	commits.Incomplete = commits.Incomplete || err != nil
	return commits
}

// readCommits also tries the mirror's user, who needs the same permission for a consistent failover.
func (p *planner) readCommits(ctx context.Context, groups []string, since types.Millis) (writeback.Commits, error) {
	commits, err := tasks.ReadCommits(ctx, p.kafka, groups, since)
	if source.CodeOf(err) == source.CodeTopicAuthorizationFailed {
		if reader, failed := p.env.DialWriter(p.ret.Bootstrap, p.mirrorConfig(), p.ret.ClusterID); failed == nil {
			defer reader.Close()
			return tasks.ReadCommits(ctx, reader, groups, since)
		}
	}
	return commits, err
}
