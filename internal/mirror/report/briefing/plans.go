// Package briefing completes the findings of a preview or a result, from its typed notes, its other fields
// and its plain messages. A node does that for each response.
package briefing

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/outcome"
	"tidemark/internal/core/standby/returnplan/returnapi"
	"tidemark/internal/core/standby/txnhistory"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
)

// IsDeletion reports whether a finding names something that a return deletes because it was deleted here.
func IsDeletion(n note.Note) bool { return strings.HasPrefix(n.Code, returnapi.Deletes) }

var modeTexts = map[string]string{
	meta.ModeRebuild:  "It DELETES and rebuilds at Kafka",
	meta.ModeTruncate: "It TRUNCATES Kafka's unmirrored records in",
	meta.ModeRewrite:  "It EMPTIES at Kafka and copies in full",
	meta.ModeAppend:   "It appends after Kafka's unmirrored records, which stay in their old place too, in",
	meta.ModeCreate:   "It creates at Kafka",
	"replace":         "It DELETES and recreates at Kafka",
}

// ReturnPlan returns the findings of a return's preview.
func ReturnPlan(p status.ReturnPlan) []note.Note {
	var notes []note.Note
	var records int64
	for _, t := range p.Topics {
		records += t.Records
		if p.Difference == nil && meta.RemovesTail(t.Mode) && t.TailRecords > 0 && !t.Deliver { // or the difference counts it
			notes = append(notes, note.Loss.Of("tail").Says("Kafka loses its unmirrored records, which go to the vault, in").About(t.Topic))
		}
		notes = append(notes, modes(t.Topic, t.Mode, fateOf(t), t.Renumber)...)
	}
	what := fmt.Sprintf("copies %s of %s to Kafka", phrase.Count(records, "record"), phrase.Count(len(p.Topics), "topic"))
	if p.Resumes || len(p.Topics) == 0 {
		what = "returns the topics to Kafka"
	}
	notes = slices.Concat(headline(p.Plan, what, p.Difference), notes, groupEffects(p),
		tailLosses(p), p.Findings, oneSided(p), mirrorMakerInReturn(p))
	notes = withTails(p, notes)
	for _, t := range p.Hanging {
		if t.Command != "" {
			notes = append(notes, note.Fix.Of("abort-hanging").
				Asks("Have a Kafka administrator abort the transactions that outlast their transaction.timeout.ms.", t.Command))
		}
	}
	notes = note.Cover(notes, note.Detail, p.Message[len(p.Message)-p.Routine:]...)
	return finishPlan(notes, p.Blockers, p.Message)
}

// changesShown bounds the changes of a restore that consists of nothing else.
const changesShown = 8

// SourceRestorePlan returns the findings of the preview of a restore at the source.
func SourceRestorePlan(p status.SourceRestorePlan) []note.Note {
	var notes []note.Note
	var offsets int64
	for _, t := range p.Topics {
		offsets += t.Offsets
		notes = append(notes, modes(t.Topic, t.Mode, "", t.Renumber)...)
	}
	for _, o := range p.Offsets {
		notes = append(notes, note.Outcome.Of("offsets").Says("It sets the offsets of these groups").About(o.Group))
	}
	what, shown := "restores the state of "+status.TimeText(p.At), changesShown
	switch {
	case len(p.Topics) > 0:
		what, shown = fmt.Sprintf("restores up to %s of %s as of %s", phrase.Count(offsets, "record"),
			phrase.Count(len(p.Topics), "topic"), status.TimeText(p.At)), 1
	case p.At == 0:
		what = "turns retention and compaction back on"
	}
	notes = slices.Concat(headline(p.Plan, what, p.Difference), notes, changes(p.Difference, p.Findings, shown), p.Findings)
	return finishPlan(notes, p.Blockers, p.Message)
}

func headline(plan, what string, d *outcome.Difference) []note.Note {
	if plan != "" {
		what = plan + " " + what
	}
	if d != nil && isCostly(d.Cost) && !d.Cost.Endless {
		what += ", in " + duration(d.Cost)
	}
	if d != nil && d.Cost.DiskBytes >= 1<<30 {
		what += ", and " + diskSpace(d.Cost)
	}
	return []note.Note{note.Outcome.Of("plan").Says("The plan %s.", what)}
}

func modes(topic, mode, fate string, renumber bool) (notes []note.Note) {
	if text := modeTexts[mode]; text != "" {
		notes = append(notes, note.Outcome.Of(mode).Says("%s", text).About(topic).Asks(fate))
	}
	if renumber {
		notes = append(notes, note.Outcome.Of("renumber").Says("It gives NEW OFFSETS to the records of").About(topic))
	}
	return notes
}

// finishPlan leaves a blocked plan only the steps that unblock it. If permissions are missing, its
// warnings also wait for the next preview, because most of them have that cause. So do hanging transactions, which
// the return aborts itself for a user who may.
func finishPlan(notes []note.Note, blockers, messages []string) []note.Note {
	notes = note.Cover(note.Cover(notes, note.Blocker, blockers...), note.Notice, messages...)
	denied := note.Has(notes, returnapi.Denied)
	for i, n := range notes {
		premature := len(blockers) > 0 && n.Severity.IsStep() && n.Severity != note.Fix
		isOfHanging := n.Code == "hanging" || n.Code == "abort-hanging"
		if premature || denied && (n.Severity == note.Warning || isOfHanging) {
			notes[i].Severity = note.Detail
		}
	}
	return note.Arrange(notes)
}

var lossTexts = map[string]string{
	outcome.KindNewerLeave: "Kafka loses up to %s, which are newer and go to the vault, in",
	outcome.KindOlderLeave: "Kafka loses up to %s that were deleted here, which go to the vault, in",
	outcome.KindStandby:    "The standby loses up to %s that only it has, which go to the vault, in",
	outcome.KindExpire:     "Retention deletes up to %s of",
}

// changes adds up each kind of loss, states the harms that no blocker does, and shows some of the other changes.
func changes(d *outcome.Difference, known []note.Note, shown int) (notes []note.Note) {
	if d == nil {
		return nil
	}
	offsets, topics := map[string]int64{}, map[string][]string{}
	var others []outcome.Change
	first := map[outcome.Harm]string{} // a blocker quotes the first change of its harm
	for _, c := range d.Changes {
		line := outcome.Summary([]outcome.Change{c})
		first[c.Harm] = cmp.Or(first[c.Harm], c.Text)
		switch {
		case c.Harm != "" && c.Text == first[c.Harm] && note.Has(known, string(c.Harm)):
		case c.Harm != "":
			notes = append(notes, note.Loss.Of(string(c.Harm)).For(line...)...)
		case c.Kind == outcome.KindDeletion: // the planner's findings name them
		case c.Kind == outcome.KindOlderLeave && txnhistory.IsRepartition(c.Topic): // Kafka Streams has read and purged them
		case c.Unread:
			notes = append(notes,
				note.Loss.Of("unread").Says("These groups have not read records that retention deletes").About(c.Group))
		case lossTexts[c.Kind] != "":
			offsets[c.Kind], topics[c.Kind] = offsets[c.Kind]+c.Offsets, append(topics[c.Kind], c.Topic)
		case c.Kind == outcome.KindReaders:
			notes = append(notes, note.Warning.Of(c.Kind).For(line...)...)
		case c.Kind != outcome.KindGroup || shown > 1:
			others = append(others, c)
		}
	}
	for _, kind := range slices.Sorted(maps.Keys(topics)) {
		notes = append(notes,
			note.Loss.Of(kind).Says(lossTexts[kind], phrase.Count(offsets[kind], "record")).About(topics[kind]...))
	}
	lines := outcome.Summary(others)
	if more := len(lines) - shown; more > 0 {
		lines = lines[:shown]
		lines[shown-1] += fmt.Sprintf(" (and %s)", phrase.Count(more, "more change"))
	}
	return append(notes, note.Outcome.Of("").For(lines...)...)
}

// groupEffects counts the records that groups skip and repeat, each once. What they skip of a tail is that tail's loss.
func groupEffects(p status.ReturnPlan) (notes []note.Note) {
	plans := map[string]status.ReturnTopicPlan{}
	for _, t := range p.Topics {
		plans[t.Topic] = t
	}
	type sum struct {
		most           map[types.TopicPartition]int64
		groups, topics []string
	}
	newSum := func() sum { return sum{most: map[types.TopicPartition]int64{}} }
	never, repeated := newSum(), newSum()
	for _, e := range p.GroupEffects {
		add := func(s *sum, records int64) {
			if records > 0 {
				tp := types.TopicPartition{Topic: e.Topic, Partition: e.Partition}
				s.most[tp] = max(s.most[tp], records)
				s.groups, s.topics = append(s.groups, e.Group), append(s.topics, e.Topic)
			}
		}
		add(&repeated, e.Repeats)
		if !plans[e.Topic].OwesTail() {
			add(&never, e.Skips)
		}
	}
	state := func(s sum, n note.Note, verb string) {
		topics := slices.Compact(slices.Sorted(slices.Values(s.topics)))
		if len(topics) > 2 {
			topics = []string{phrase.Count(len(topics), "topic")}
		}
		var records int64
		for _, most := range s.most {
			records += most
		}
		if records > 0 {
			notes = append(notes, n.Says("These groups %s %s of %s", verb, phrase.Count(records, "record"),
				phrase.Names(topics)).About(s.groups...))
		}
	}
	state(never, note.Loss.Of("never-read").Asks("--rebuild and a replay bring them back."), "will never read")
	rereads := note.Warning.Of("repeated")
	isReplayed := func(topic string) bool {
		return plans[topic].Waits == returnapi.WaitsUndelivered
	}
	if slices.ContainsFunc(repeated.topics, isReplayed) {
		rereads = rereads.Asks("They also get the replayed records, even those that they have read at Kafka.")
	}
	state(repeated, rereads, "will reread")
	return notes
}

// oneSidedTexts are by the kind of a difference and the side that has it.
var oneSidedTexts = map[string]string{
	"acl-here":    "These ACLs will not apply at Kafka without --carry acls",
	"quota-here":  "These quotas will not apply at Kafka without --carry quotas",
	"acl-kafka":   "Only Kafka has these ACLs, which will apply on both clusters",
	"topic-kafka": "Only Kafka has these topics, which stay and will be mirrored",
}

func oneSided(p status.ReturnPlan) (notes []note.Note) {
	for _, d := range p.Differences {
		if code := d.Kind + "-" + d.OnlyAt; oneSidedTexts[code] != "" {
			notes = append(notes, note.Warning.Of(code).Says("%s", oneSidedTexts[code]).About(d.Name))
		}
	}
	for _, u := range p.Users {
		step := note.Before.Of("create-users").Asks("Create these users at Kafka, with their present passwords", u.Commands...)
		if len(u.Commands) == 0 {
			step = note.Before.Of("check-users").Asks("Make sure that these users, whom ACLs or quotas name, " +
				"can authenticate at Kafka")
		}
		notes = append(notes, step.About(u.Name))
	}
	return notes
}

// Preview returns the findings of a failback, or of the preview of one or of a consistent failover.
func Preview(p status.Preview) []note.Note {
	notes := note.Cover(p.Findings, note.Notice, p.Message...)
	first := map[core.Reason]string{}
	for _, part := range p.Partitions {
		if part.Refused != "" {
			reason, _ := core.ReasonOf(part.Refused)
			first[reason] = cmp.Or(first[reason], part.Refused)
			notes = append(notes, note.Blocker.Of(string(reason)).Says("These partitions are rejected").
				About(fmt.Sprintf("%s-%d", part.Topic, part.Partition)).Asks(first[reason]))
		}
	}
	return note.Arrange(notes)
}

// failoverLoss prefers the price that allows for what the failover would still copy.
func failoverLoss(loss *status.LossSum, s *status.Situation) []note.Note {
	const code = "unmirrored"
	switch price := s.FailoverPrice; {
	case price != nil && price.Lossless:
		return note.Notice.Of(code).For(price.Statement)
	case price != nil:
		return note.Loss.Of(code).For(price.Statement)
	case loss != nil && s.State != status.SituationPaused:
		return note.Loss.Of(code).For(loss.Statement)
	}
	return note.Loss.Of(code).For(s.Risk)
}

// FailoverPlan returns what a mirror's status says about a failover now.
func FailoverPlan(st status.Status) []note.Note {
	s := cmp.Or(st.Situation, &status.Situation{Happening: "The mirror is " + st.State})
	notes := slices.Concat(note.Outcome.Of("situation").For(s.Happening+"."), failoverLoss(st.Loss, s),
		st.LeftBehindFindings(), lostSchemas(st))
	if s.Level == verdict.Fail || s.State == status.SituationSourceDegraded { // its advice may be against a failover
		notes = append(notes, note.Notice.Of("advice").For(s.Next)...)
	}
	if s.State == status.SituationPaused {
		notes = append(notes, note.Before.Of("resume").Asks("If the source is running, resume the mirror and let it "+
			"catch up. A paused mirror fails over without copying the rest.", s.Command))
	}
	causes := slices.Clone(s.Causes)
	for _, n := range st.Readiness {
		isSame := func(c status.Cause) bool { return c.Detail == n.Detail }
		isLoss := func(left verdict.Note) bool { return left.Area == n.Area && left.Kind == verdict.Chosen }
		if n.Kind == verdict.Chosen && slices.ContainsFunc(st.LeftBehind, isLoss) { // it is stated above
			causes = slices.DeleteFunc(causes, isSame)
		}
		severity := note.Detail
		if n.Level != verdict.Pass && (n.Area == verdict.ExactlyOnce || st.Situation == nil) {
			severity = note.Warning
		}
		if !slices.ContainsFunc(causes, isSame) {
			notes = append(notes, problem(severity, string(n.Area), n.Detail, n.Fix))
		}
	}
	return note.Arrange(slices.Concat(notes, toStop(st), Causes(causes)))
}
