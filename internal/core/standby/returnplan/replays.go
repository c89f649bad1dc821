package returnplan

import (
	"cmp"
	"fmt"
	"slices"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/returnplan/returnapi"
	"tidemark/internal/core/standby/txnhistory"
	"tidemark/internal/core/standby/writeback"
)

var replayNotes = map[string]note.Note{
	meta.ReplayAll: NoteReplay.Explains("Afterwards, the printed replay writes these topics' unmirrored records to Kafka again"),
	meta.ReplayPart: NoteReplay.Explains("Afterwards, the printed replay writes these topics' unmirrored records to Kafka again, " +
		"without the output of exactly-once applications"),
	meta.ReplayNone: detail("rewritten", "These topics' unmirrored records are output of exactly-once applications, "+
		"and wait in the vault until you have checked that those write it again"),
}

// planReplays recommends modes and replays for whole applications.
func planReplays(p *planning) {
	var facts []writeback.TopicFacts
	for _, t := range p.topics {
		f := t.applicationFacts()
		f.Compact = t.Compact
		facts = append(facts, f)
	}
	commits := findCommits(p, facts)
	advice := writeback.Advise(facts, commits)
	var tails []*tail
	for i, t := range p.topics {
		tails = append(tails, &tail{topic: t, advice: advice[t.Name], producers: facts[i].Writers.Producers})
		tails[i].withholdFailed(facts[i].Writers)
	}
	withholdDependent(tails)
	p.tails = tails
	for i, t := range p.topics {
		f, a := facts[i], tails[i].advice
		t.hasOriginalTail = a.IsOriginal
		t.mustKeepTail = a.MustKeepTail
		if f.Mode == "" {
			t.shown.Recommended, t.shown.Why = a.Mode, a.Why
		}
		if f.Mode == "" && t.plan.Mode != "" && f.NeedsRebuild == "" { // the difference blocks the other wrong results
			t.add(blocker("choose-mode", "Choose --append or --rebuild for each topic whose deleted keys could come back"))
		}
		if a.NeedsPartitions && f.Mode != meta.ModeRebuild { // a rebuild has asked for them
			t.requirePartitions()
		}
		if t.plan.Mode == "" {
			continue
		}
		if advice[t.Name].Replay == meta.ReplayReview && len(f.Writers.Producers) > 0 && commits.StateUnread != "" {
			t.add(warning("transactions-unknown", "Cannot read Kafka's __transaction_state (%s), which may show what the "+
				"transactions have consumed. Grant Read on it to avoid a review of", phrase.Brief(commits.StateUnread)))
		}
		t.shown.Replay = a.Replay
		// The advice does not cover a tail that an aborted return has written after.
		t.plan.OriginalTail = a.IsOriginal && f.Mode == meta.ModeAppend && t.earlier == nil &&
			p.draft.Level >= meta.LevelSafeDefaults
		if f.Mode == meta.ModeAppend && t.shown.TailRecords > 0 {
			p.draft.Notes.AddFor(loss("not-exactly-once", "These exactly-once applications may miss or repeat records, "+
				"because a topic of theirs is appended to and not rebuilt"), a.Groups...)
		}
		if f.Mode == meta.ModeAppend && f.Misplaces != "" {
			t.add(loss("append-misplaces", "Only --rebuild gives the right records, because %s, in", f.Misplaces))
		}
		if f.Mode == meta.ModeAppend && hasRetries(t) {
			t.add(noteRetried)
		}
		isShifted := slices.ContainsFunc(t.plan.Partitions, func(p meta.ReturnPartition) bool { return p.Map.Shift() != 0 })
		if len(p.facts.Clients.TwoPhase.Items) > 0 && isShifted {
			t.add(noteShiftsSavepoint)
		}
		planReplay(t, a, tails[i].waits)
	}
	showWaiting(p, tails)
}

// findCommits finds out which producers commit offsets at Kafka, if a tail or a choice depends on that.
func findCommits(p *planning, facts []writeback.TopicFacts) (commits writeback.Commits) {
	d, groups := p.draft, p.facts.Groups
	var tails writeback.TailWriters
	var isNeeded, hasProducers, hasTransactions, isTruncated bool
	for _, t := range facts {
		tails.Add(writeback.TailWriters{FirstCommitAt: t.Writers.FirstCommitAt})
		hasProducers = hasProducers || len(t.Writers.Producers) > 0
		isNeeded = isNeeded || t.Mode == "" || t.Writers.Any()
		hasTransactions = hasTransactions || t.Transactional
		isTruncated = isTruncated || t.Truncated
	}
	// Kafka does not list the groups that the user is denied. The modes, and so the grants, must not change once it does.
	// Nor does it list those that have expired there since they wrote a tail.
	question := CommitQuestion{
		Groups: slices.Clone(groups.AtKafka), Since: cmp.Or(tails.FirstCommitAt, p.facts.Now) - LongestTransactionMs,
	}
	for _, name := range groups.Names {
		mayBeUnlisted := hasProducers || d.Permissions.Needed[OnGroup(name)] != nil
		if mayBeUnlisted && !planrecord.Has(groups.AtKafka, name) {
			question.Groups = append(question.Groups, name)
		}
	}
	var found Commits
	if isNeeded && len(question.Groups) > 0 {
		found = ask(p.draft, p.facts.Known.Commits, question)
	}
	if found.Failure != nil && hasTransactions {
		d.Notes.Add(warning("applications-unknown", "Cannot read Kafka's %s, so it is unproven which topics belong to "+
			"exactly-once applications: %s.", txnhistory.OffsetsTopic, found.Failure.Text))
		if found.Failure.Is(errcode.TopicAuthorizationFailed) {
			d.Permissions.Proving.Add(OnTopic(txnhistory.OffsetsTopic), acl.Read)
		}
	}
	commits = found.Commits
	commits.List = slices.Clone(commits.List)
	for i, c := range commits.List {
		commits.List[i].Moves = p.moves(c.Group) && p.facts.Mirror.OffsetsAreConsistent
	}
	areAtOldKafka := isTruncated && !p.facts.IsSource()
	commits.Incomplete = commits.Incomplete || found.Failure != nil || areAtOldKafka
	commits.TwoPhase = p.facts.Clients.mayHaveTwoPhase()
	return commits
}

// planReplay decides what becomes of a topic's tails. waits is as in tail.
func planReplay(t *topic, a writeback.Advice, waits string) {
	d, plan := t.p.draft, t.plan
	if a.Replay != "" && !t.p.facts.Mirror.OffsetsAreConsistent {
		d.Notes.AddFor(loss("inconsistent-failover", "No consistent failover covered the offsets of these "+
			"applications, so they may have missed or repeated records at the failover point"), a.Groups...)
	}
	storeReplay(t, a)
	switch {
	case plan.Deliver:
		t.add(noteDelivered)
	case a.Replay == "":
	case waits == returnapi.WaitsSchemas:
		t.add(loss("schemas", "Both clusters have registered schemas, perhaps under the same ids, "+
			"so these topics' unmirrored records wait in the vault for a review"))
	case a.Replay == meta.ReplayReview:
		t.add(loss("withheld", "These topics' unmirrored records wait in the vault for a review, because they are %s",
			returnapi.WaitTexts[cmp.Or(waits, returnapi.WaitsReview)].Why))
	default:
		t.add(replayNotes[a.Replay])
	}
	if isReplayed(a.Replay) || plan.Deliver {
		warnOfOrder(t)
	}
}

// storeReplay adds the advice for a topic's present tail to that for an earlier one.
func storeReplay(t *topic, a writeback.Advice) {
	plan := t.plan
	if a.Replay != "" {
		plan.Replay = &meta.TailReplay{Scope: a.Replay, Rewritten: a.Rewritten, Own: a.Own}
		plan.Replay.Older = slices.ContainsFunc(t.surveys, hasOlderAtKafka)
		plan.Replay.Repartitioned = t.isRepartitioned()
	}
	plan.Replay = mergeReplays(abortedReplay(t), plan.Replay)
	if plan.Replay != nil && t.Compact {
		replay := *plan.Replay
		replay.Divergences = divergences(t)
		plan.Replay = &replay
	}
	plan.Deliver = canDeliver(t) && planrecord.Covers(t.p.request.Deliver, t.Name)
	t.shown.Deliver = plan.Deliver
}

// isRepartitioned reports whether Kafka has recreated the topic with fewer partitions.
func (t *topic) isRepartitioned() bool {
	isOtherTopic := t.at != nil && !t.WasMirrored && t.earlier == nil
	return isOtherTopic && t.at.Partitions < len(t.surveys)
}

// mayHaveKeysElsewhere reports whether the tail has keys, and partitions were added since the failover. Only a replay
// compares those keys, because a delivery reads one partition.
func (t *topic) mayHaveKeysElsewhere() bool {
	return t.failedOver() > 0 && int(t.failedOver()) != len(t.Partitions) && overtaken(t) > 0
}

func isReplayed(scope string) bool { return scope == meta.ReplayAll || scope == meta.ReplayPart }

// canDeliver reports whether a topic's tail can be written here before the copy. After an append, Kafka may still have it.
func canDeliver(t *topic) bool {
	replay := t.plan.Replay
	return replay != nil && isReplayed(replay.Scope) && !replay.Repartitioned && t.plan.Mode != meta.ModeAppend &&
		(t.p.request.AnyOrder || !t.mayHaveKeysElsewhere())
}

// shouldDeliver reports whether a return delivers by default. The state of a job like Flink's may already include the tail.
func shouldDeliver(p *planning) bool {
	return slices.ContainsFunc(p.topics, canDeliver) && !p.facts.Clients.mayHaveTwoPhase()
}

// mayHaveTwoPhase is false only if every node has shown that no such job has run.
func (c *Clients) mayHaveTwoPhase() bool {
	return len(c.TwoPhase.Items) > 0 || c.TwoPhase.Failure != nil
}

// hasTwoSchemaHistories reports whether a schema registry has written here, where it did not see Kafka's tail.
func (t *topic) hasTwoSchemaHistories() bool {
	var hasTail, wasWritten bool
	for n, s := range t.surveys {
		hasTail = hasTail || s.TailRecords > 0 || len(t.Partitions[n].Tails) > 0
		wasWritten = wasWritten || s.Shared() < s.End
	}
	return t.Name == writeback.SchemasTopic && hasTail && wasWritten
}

var (
	noteDelivered = note.Outcome.Of("deliver").Says("Before the copy, it appends Kafka's unmirrored records here, " +
		"except any output of exactly-once applications, to")
	noteOvertaken = note.Notice.Of(returnapi.Reordered).Says("Records whose keys have changed since wait for your review, " +
		"at most")
	noteDeliveredLate = warning(returnapi.Reordered, "Some of those records follow newer ones of their key, "+
		"which is wrong for change capture. The topics, with at most how many").
		Asks("This other plan leaves their tails in the vault.")
)

func overtaken(t *topic) (records int64) {
	for _, s := range t.surveys {
		records += s.Overtaken
	}
	return records
}

// hasRetries reports whether Kafka's tail has records that their producer has also written here.
func hasRetries(t *topic) bool {
	return slices.ContainsFunc(t.surveys, func(s writeback.Survey) bool { return s.Retried > 0 && s.TailRecords > 0 })
}

func warnOfOrder(t *topic) {
	n := noteOvertaken
	if t.plan.Deliver && !t.p.draft.Return.InOrder {
		n = noteDeliveredLate
	}
	if overtaken(t) > 0 {
		t.p.draft.Notes.AddFor(n, fmt.Sprintf("%s (%d)", t.Name, overtaken(t)))
	}
}

// offerInOrder adds the plan that delivers no topic out of order to a finished preview, and returns its request.
func offerInOrder(p *planning) returnapi.ReturnRequest {
	r, other := p.request, p.draft.Return.Clone()
	r.Deliver = nil
	isLeft := map[*topic]bool{}
	for _, t := range sharingTransactions(p.tails, func(t *tail) bool { return overtaken(t.topic) > 0 }) {
		isLeft[t.topic] = true
	}
	for i, t := range p.topics {
		other.Topics[i].Deliver = t.plan.Deliver && overtaken(t) == 0 && !isLeft[t]
		if other.Topics[i].Deliver {
			r.Deliver = append(r.Deliver, t.Name)
		}
	}
	r.NoDeliver = len(r.Deliver) == 0
	for i, n := range p.shown.Findings {
		if n.Code == returnapi.Reordered && p.shown.Plan == "" { // a blocked preview has no other plan either
			p.shown.Findings[i].Action = ""
		} else if n.Code == returnapi.Reordered && n.Action != "" {
			p.shown.PlanInOrder = withHanging(writeback.PlanID(other), other.Hanging)
			start := "tidemark mirror return " + p.shown.Mirror + " --plan " + p.shown.PlanInOrder
			p.shown.Findings[i].Commands = []string{start}
		}
	}
	return r
}

// divergences says where the records begin that were written here after the failover. An aborted return's still hold.
func divergences(t *topic) (all []meta.Divergence) {
	for n, s := range t.surveys {
		d, local := meta.Divergence{Offset: s.Shared(), Compacted: s.NewerGaps > 0}, t.Partitions[n]
		if len(s.Map) > 0 && !s.Renumbered { // an aborted return has appended to an earlier tail
			d.Offset, d.Compacted = min(d.Offset, s.Map[0].Above), true
		}
		if earlier := t.plan.Replay.Divergences; n < len(earlier) {
			d.Offset, d.Compacted = min(d.Offset, earlier[n].Offset), true
		}
		if failover := local.Failover; failover != nil {
			d.At = failover.At
			// Mirrored records that Kafka has lost are older than whatever it has instead.
			d.Renumbered = d.Offset < failover.LogEnd && !t.plan.Renumber // the cutover sets it for such a topic
			d.Offset = max(d.Offset, failover.LogEnd)
		}
		if local.KeepsTombstones {
			d.Stay = &meta.StayRecords{From: d.Offset}
		}
		d.Trimmed = s.Start > d.Offset
		all = append(all, d)
	}
	return all
}

// abortedReplay returns the advice for a tail that an aborted return has already deleted at Kafka, or nil.
func abortedReplay(t *topic) *meta.TailReplay {
	if t.earlier != nil {
		return t.earlier.Replay
	}
	last := t.abortedRebuild()
	if last == nil || last.Promotions != t.Promotions || last.KafkaID == t.plan.KafkaID {
		return nil
	}
	return last.Replay
}

// mergeReplays combines the advice for two tails of a topic. Either may be nil.
func mergeReplays(a, b *meta.TailReplay) *meta.TailReplay {
	if a == nil || b == nil {
		return cmp.Or(a, b)
	}
	merged := &meta.TailReplay{Scope: meta.ReplayPart, Older: a.Older || b.Older, Divergences: a.Divergences}
	merged.Repartitioned = a.Repartitioned || b.Repartitioned
	merged.Rewritten = slices.Compact(slices.Sorted(slices.Values(slices.Concat(a.Rewritten, b.Rewritten))))
	isRepeated := func(own meta.Transactions) bool { return slices.Contains(a.Own, own) }
	merged.Own = slices.Concat(a.Own, slices.DeleteFunc(slices.Clone(b.Own), isRepeated))
	if a.Scope == b.Scope {
		merged.Scope = a.Scope
	} else if a.Scope == meta.ReplayReview || b.Scope == meta.ReplayReview {
		merged.Scope = meta.ReplayReview
	}
	return merged
}
