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
	meta.ReplayNone: Detail("rewritten", "These topics' unmirrored records are output of exactly-once applications, "+
		"and wait in the vault until you have checked that those write it again"),
}

// planReplays recommends modes and replays for whole applications.
func planReplays(p *Planning) {
	var facts []writeback.TopicFacts
	for _, t := range p.Topics {
		f := t.applicationFacts()
		f.Compact = t.Compact
		facts = append(facts, f)
	}
	commits := findCommits(p, facts)
	advice := writeback.Advise(facts, commits)
	var tails []*tail
	for i, t := range p.Topics {
		tails = append(tails, &tail{topic: t, advice: advice[t.Name], producers: facts[i].Writers.Producers})
		tails[i].withholdFailed(facts[i].Writers)
	}
	withholdDependent(tails)
	p.tails = tails
	for i, t := range p.Topics {
		f, a := facts[i], tails[i].advice
		t.AllowsAppend = a.AllowsAppend
		if f.Mode == "" {
			t.Shown.Recommended, t.Shown.Why = a.Mode, a.Why
		}
		if f.Mode == "" && t.Plan.Mode != "" && f.NeedsRebuild == "" { // the difference blocks the other wrong results
			t.Add(Blocker("choose-mode", "Choose --append or --rebuild for each topic whose deleted keys could come back"))
		}
		if a.NeedsPartitions && f.Mode != meta.ModeRebuild { // a rebuild has asked for them
			t.RequirePartitions()
		}
		if t.Plan.Mode == "" {
			continue
		}
		if advice[t.Name].Replay == meta.ReplayReview && len(f.Writers.Producers) > 0 && commits.StateUnread != "" {
			t.Add(Warning("transactions-unknown", "Cannot read Kafka's __transaction_state (%s), which may show what the "+
				"transactions have consumed. Grant Read on it to avoid a review of", phrase.Brief(commits.StateUnread)))
		}
		t.Shown.Replay = a.Replay
		if f.Mode == meta.ModeAppend && t.Shown.TailRecords > 0 {
			p.Draft.Notes.AddFor(Loss("not-exactly-once", "These exactly-once applications may miss or repeat records, "+
				"because a topic of theirs is appended to and not rebuilt"), a.Groups...)
		}
		if f.Mode == meta.ModeAppend && f.Misplaces != "" {
			t.Add(Loss("append-misplaces", "Only --rebuild gives the right records, because %s, in", f.Misplaces))
		}
		isShifted := slices.ContainsFunc(t.Plan.Partitions, func(p meta.ReturnPartition) bool { return p.Map.Shift() != 0 })
		if len(p.Facts.Clients.TwoPhase.Items) > 0 && isShifted {
			t.Add(noteShiftsSavepoint)
		}
		planReplay(t, a, tails[i].waits)
	}
	showWaiting(p, tails)
}

// findCommits finds out which producers commit offsets at Kafka, if a tail or a choice depends on that.
func findCommits(p *Planning, facts []writeback.TopicFacts) (commits writeback.Commits) {
	d, groups := p.Draft, p.Facts.Groups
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
	since := cmp.Or(tails.FirstCommitAt, p.Facts.Now) - p.Facts.Compatibility.longestTransaction()
	question := CommitQuestion{Groups: slices.Clone(groups.AtKafka), Since: max(since, 0)}
	for _, name := range groups.Names {
		mayBeUnlisted := hasProducers || d.Permissions.Needed[OnGroup(name)] != nil
		if mayBeUnlisted && !planrecord.Has(groups.AtKafka, name) {
			question.Groups = append(question.Groups, name)
		}
	}
	var found Commits
	if isNeeded && len(question.Groups) > 0 {
		found = Ask(p.Draft, p.Facts.Known.Commits, question)
	}
	if found.Failure != nil && hasTransactions {
		d.Notes.Add(Warning("applications-unknown", "Cannot read Kafka's %s, so it is unproven which topics belong to "+
			"exactly-once applications: %s.", txnhistory.OffsetsTopic, found.Failure.Text))
		if found.Failure.Is(errcode.TopicAuthorizationFailed) {
			d.Permissions.Proving.Add(OnTopic(txnhistory.OffsetsTopic), acl.Read)
		}
	}
	commits = found.Commits
	commits.List = slices.Clone(commits.List)
	for i, c := range commits.List {
		commits.List[i].Moves = p.moves(c.Group) && p.Facts.Mirror.OffsetsAreConsistent
	}
	areAtOldKafka := isTruncated && !p.Facts.IsSource()
	commits.Incomplete = commits.Incomplete || found.Failure != nil || areAtOldKafka
	commits.TwoPhase = p.Facts.Clients.mayHaveTwoPhase()
	return commits
}

// planReplay decides what becomes of a topic's tails. waits is as in tail.
func planReplay(t *TopicDraft, a writeback.Advice, waits string) {
	d, plan := t.Whole.Draft, t.Plan
	if a.Replay != "" && !t.Whole.Facts.Mirror.OffsetsAreConsistent {
		d.Notes.AddFor(Loss("inconsistent-failover", "No consistent failover covered the offsets of these "+
			"applications, so they may have missed or repeated records at the failover point"), a.Groups...)
	}
	storeReplay(t, a)
	switch {
	case plan.Deliver:
		t.Add(noteDelivered)
	case a.Replay == "":
	case waits == returnapi.WaitsSchemas:
		t.Add(Loss("schemas", "Both clusters have registered schemas, perhaps under the same ids, "+
			"so these topics' unmirrored records wait in the vault for a review"))
	case a.Replay == meta.ReplayReview:
		t.Add(Loss("withheld", "These topics' unmirrored records wait in the vault for a review, because they are %s",
			returnapi.WaitTexts[cmp.Or(waits, returnapi.WaitsReview)].Why))
	default:
		t.Add(replayNotes[a.Replay])
	}
	if isReplayed(a.Replay) || plan.Deliver {
		warnOfOrder(t)
	}
}

// storeReplay adds the advice for a topic's present tail to that for an earlier one.
func storeReplay(t *TopicDraft, a writeback.Advice) {
	plan := t.Plan
	if a.Replay != "" {
		plan.Replay = &meta.TailReplay{Scope: a.Replay, Rewritten: a.Rewritten, Own: a.Own}
		plan.Replay.Older = slices.ContainsFunc(t.Surveys, HasOlderAtKafka)
		plan.Replay.Repartitioned = t.isRepartitioned()
	}
	plan.Replay = mergeReplays(abortedReplay(t), plan.Replay)
	if plan.Replay != nil && (t.Compact || plan.Renumber && plan.Mode != meta.ModeAppend) {
		replay := *plan.Replay
		replay.Divergences = divergences(t)
		plan.Replay = &replay
	}
	plan.Deliver = canDeliver(t) && planrecord.Covers(t.Whole.Request.Deliver, t.Name)
	t.Shown.Deliver = plan.Deliver
}

// isRepartitioned reports whether Kafka has recreated the topic with fewer partitions.
func (t *TopicDraft) isRepartitioned() bool {
	isOtherTopic := t.At != nil && !t.WasMirrored && t.Earlier == nil
	return isOtherTopic && t.At.Partitions < len(t.Surveys)
}

// mayHaveKeysElsewhere reports whether the tail has keys, and partitions were added since it began. Only a replay
// compares those keys, because a delivery reads one partition.
func (t *TopicDraft) mayHaveKeysElsewhere() bool {
	return t.keyPartitions() > 0 && int(t.keyPartitions()) != len(t.Partitions) && Overtaken(t) > 0
}

func isReplayed(scope string) bool { return scope == meta.ReplayAll || scope == meta.ReplayPart }

// canDeliver reports whether a topic's tail can be written here before the copy.
func canDeliver(t *TopicDraft) bool {
	replay := t.Plan.Replay
	return replay != nil && isReplayed(replay.Scope) && !replay.Repartitioned &&
		(t.Whole.Request.AnyOrder || !t.mayHaveKeysElsewhere())
}

// shouldDeliver reports whether a return delivers by default. The state of a job like Flink's may already include the tail.
func shouldDeliver(p *Planning) bool {
	return slices.ContainsFunc(p.Topics, canDeliver) && !p.Facts.Clients.mayHaveTwoPhase()
}

// mayHaveTwoPhase is false only if every node has shown that no such job has run.
func (c *Clients) mayHaveTwoPhase() bool {
	return len(c.TwoPhase.Items) > 0 || c.TwoPhase.Failure != nil
}

// hasTwoSchemaHistories reports whether a schema registry has written here, where it did not see Kafka's tail.
func (t *TopicDraft) hasTwoSchemaHistories() bool {
	var hasTail, wasWritten bool
	hasSchemas := t.Name == writeback.SchemasTopic
	for n, s := range t.Surveys {
		hasSchemas = hasSchemas || s.HasSchemas
		hasTail = hasTail || s.TailRecords > 0 || len(t.Partitions[n].Tails) > 0
		wasWritten = wasWritten || s.Shared() < s.End
	}
	return hasSchemas && hasTail && wasWritten
}

var (
	noteDelivered = note.Outcome.Of("deliver").Says("Before the copy, it appends Kafka's unmirrored records here, " +
		"except any output of exactly-once applications, to")
	noteOvertaken = note.Notice.Of(returnapi.Reordered).Says("Records whose keys have changed since wait for your review, " +
		"at most")
	noteDeliveredLate = Warning(returnapi.Reordered, "Some of those records follow newer ones of their key, "+
		"which is wrong for change capture. The topics, with at most how many").
		Asks("This other plan leaves their tails in the vault.")
)

// Overtaken counts the records of the topic's tail whose keys may have newer records here.
func Overtaken(t *TopicDraft) (records int64) {
	for _, s := range t.Surveys {
		records += s.Overtaken
	}
	return records
}

func warnOfOrder(t *TopicDraft) {
	n := noteOvertaken
	if t.Plan.Deliver && !t.Whole.Draft.Return.InOrder {
		n = noteDeliveredLate
	}
	if Overtaken(t) > 0 {
		t.Whole.Draft.Notes.AddFor(n, fmt.Sprintf("%s (%d)", t.Name, Overtaken(t)))
	}
}

// offerInOrder adds the plan that delivers no topic out of order to a finished preview, and returns its request.
func offerInOrder(p *Planning) returnapi.ReturnRequest {
	r, other := p.Request, p.Draft.Return.Clone()
	r.Deliver = nil
	isLeft := map[*TopicDraft]bool{}
	for _, t := range sharingTransactions(p.tails, func(t *tail) bool { return Overtaken(t.topic) > 0 }) {
		isLeft[t.topic] = true
	}
	for i, t := range p.Topics {
		other.Topics[i].Deliver = t.Plan.Deliver && Overtaken(t) == 0 && !isLeft[t]
		if other.Topics[i].Deliver {
			r.Deliver = append(r.Deliver, t.Name)
		}
	}
	r.NoDeliver = len(r.Deliver) == 0
	for i, n := range p.Shown.Findings {
		if n.Code == returnapi.Reordered && p.Shown.Plan == "" { // a blocked preview has no other plan either
			p.Shown.Findings[i].Action = ""
		} else if n.Code == returnapi.Reordered && n.Action != "" {
			p.Shown.PlanInOrder = withHanging(writeback.PlanID(other), other.Hanging)
			start := "tidemark mirror return " + p.Shown.Mirror + " --plan " + p.Shown.PlanInOrder
			p.Shown.Findings[i].Commands = []string{start}
		}
	}
	return r
}

// divergences says where the records begin that were written here after the failover. An aborted return's still hold.
func divergences(t *TopicDraft) (all []meta.Divergence) {
	for n, s := range t.Surveys {
		d, local := meta.Divergence{Offset: s.Shared(), Compacted: s.NewerGaps > 0}, t.Partitions[n]
		if len(s.Map) > 0 && !s.Renumbered { // an aborted return has appended to an earlier tail
			d.Offset, d.Compacted = min(d.Offset, s.Map[0].Above), true
		}
		if earlier := t.Plan.Replay.Divergences; n < len(earlier) {
			d.Offset, d.Compacted = min(d.Offset, earlier[n].Offset), true
		}
		if failover := local.Failover; failover != nil {
			d.At = failover.At
			if abortedReplay(t) != nil && n >= len(t.Plan.Replay.Divergences) { // Kafka shares what that return has copied too
				d.Offset = min(d.Offset, failover.LogEnd)
			}
			// Mirrored records that Kafka has lost are older than whatever it has instead.
			d.Renumbered = d.Offset < failover.LogEnd && !t.Plan.Renumber // the cutover sets it for such a topic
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
func abortedReplay(t *TopicDraft) *meta.TailReplay {
	if t.Earlier != nil {
		return t.Earlier.Replay
	}
	last := t.abortedRebuild()
	if last == nil || last.Promotions != t.Promotions || last.KafkaID == t.Plan.KafkaID {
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
