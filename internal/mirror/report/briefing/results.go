package briefing

import (
	"cmp"
	"slices"
	"strings"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/returnplan/findings"
	"tidemark/internal/core/standby/returnplan/returnapi"
	"tidemark/internal/mirror/report/situation"
	"tidemark/internal/mirror/status"
)

// codeRisk marks what only the source has. After a failover, that is its tail.
const codeRisk = "risk"

// IsAvoidableLoss reports whether a finding of a Promotion is a loss beyond the source's tail. The console has the same rule.
func IsAvoidableLoss(n note.Note) bool { return n.Severity == note.Loss && n.Code != codeRisk }

// Situation returns a mirror's situation as findings. s may be nil.
func Situation(s *status.Situation) []note.Note {
	if s == nil {
		return nil
	}
	risk := note.Notice
	if s.OnlyAtSource+s.Expired > 0 {
		risk = note.Loss
	}
	notes := slices.Concat(note.Outcome.Of("situation").For(s.Happening+"."), risk.Of(codeRisk).For(s.Risk), Causes(s.Causes))
	return append(notes, note.After.Of("next").Asks(s.Next, s.Command))
}

// Causes returns a warning for each of a situation's causes.
func Causes(causes []status.Cause) (notes []note.Note) {
	for _, c := range causes {
		notes = append(notes, problem(note.Warning, c.Subject, c.Detail, c.Fix))
	}
	return notes
}

// problem takes a fix that is either a command or advice in words.
func problem(severity note.Severity, subject, detail, fix string) note.Note {
	n := severity.Of("").Says("%s: %s", subject, detail)
	if program, _, _ := strings.Cut(fix, " "); fix == "" || program == "tidemark" || strings.HasSuffix(program, ".sh") {
		return n.Asks("", fix)
	}
	return n.Asks("(fix: " + fix + ")")
}

// Promotion returns the findings of a failover or a switchover.
func Promotion(st status.Status, lossless bool) []note.Note {
	isComplete := isDrained(st)
	if isComplete && isUnchecked(st.Situation) {
		s := *st.Situation
		s.Risk = "These partitions have all that the source had committed when the failover began. Later writes to it are not copied."
		st.Situation = &s
	}
	notes := Situation(st.Situation)
	for i, n := range notes {
		if n.Code == codeRisk && !lossless && !isComplete {
			notes[i].Severity = note.Loss
		}
	}
	if s := st.Situation; s != nil && s.Primary != nil {
		for _, a := range s.Primary.Addresses {
			notes = append(notes, note.Outcome.Of("").Says("Clients connect to %s (listener %s, protocol %s).",
				a.Bootstrap, a.Listener, a.Protocol))
		}
	}
	if !lossless {
		notes = append(notes, lostSchemas(st)...)
		notes = append(notes, staleStores(st)...)
		notes = append(notes, unseenElections(st)...)
		notes = append(notes, note.After.Of("positions").
			Asks("Check consumers with their own offsets or no leader epochs (sarama, aiokafka), which can skip new records.",
				"tidemark mirror positions "+st.Mirror))
	}
	return note.Arrange(note.Cover(append(notes, st.Findings...), note.Notice, st.Message...))
}

// isUnchecked reports whether the source has not been checked in full since the failover.
func isUnchecked(s *status.Situation) bool {
	return s.State == status.SituationFailedOver || s.Uncounted > 0 && len(s.Outages) == 0
}

// isDrained reports whether a failover has copied every partition to its end, and nothing is known to be missing.
func isDrained(st status.Status) bool {
	s, loss := st.Situation, st.Loss
	if s == nil || loss == nil || !note.Has(st.Findings, status.FindingDrained) {
		return false
	}
	hasFailedOver := s.State == status.SituationFailedOver || s.State == status.SituationSourceBack
	return hasFailedOver && s.OnlyAtSource+s.Expired+loss.Records+loss.Damaged == 0 && loss.Unknown+loss.Unchecked == 0
}

// electionsNeedMs is the least time without contact in which a source may hold more elections than a promotion allows for.
const electionsNeedMs = 60_000

// unseenElections warns that clients may know leader epochs of the source which this cluster uses too.
func unseenElections(st status.Status) []note.Note {
	wasCutOff := func(p status.PartitionStatus) bool {
		return p.Promotion != nil && p.Promotion.At-p.Promotion.SrcEndSeenAt > electionsNeedMs
	}
	if !slices.ContainsFunc(st.Partitions, wasCutOff) {
		return nil
	}
	return note.Notice.Of("unseen-elections").For("If the source has kept electing leaders since the last contact, " +
		"restart the clients. Producers may otherwise ignore this cluster, and consumers skip records.")
}

// staleStores warns of local state that may be ahead of its changelog. Kafka Streams, Quix Streams, Faust and Samza all
// have that word in the names of such topics.
func staleStores(st status.Status) []note.Note {
	if !slices.ContainsFunc(st.Partitions, func(p status.PartitionStatus) bool { return strings.Contains(p.Topic, "changelog") }) {
		return nil
	}
	return []note.Note{note.After.Of("").
		Asks("If a stream processor has stopped or exits, delete its local state, which may be ahead of its changelog.")}
}

// Return returns the findings of a return in progress, or of its result.
func Return(st status.ReturnStatus) []note.Note {
	notes := Operation(st)
	if st.Phase != meta.ReturnDone {
		return note.Arrange(append(notes, review(&st)...))
	}
	if problem, next, command := situation.Stranded(&st); problem != "" {
		notes = append(notes, note.Warning.Of("stranded").Says("%s", problem), note.Fix.Of("stranded").Asks(next, command))
	}
	for i, n := range notes {
		if n.Code == findings.Delivered.Code && st.Review != nil { // its table has those topics
			notes[i].Severity = note.Detail
		}
	}
	left, _ := situation.Recovery(&st)
	isEmpty := len(situation.ReviewOf(&st).Waiting()) == 0 && st.Unsearched == "" && !note.Has(notes, findings.Expired.Code)
	if isEmpty && !note.Has(notes, Superseded) { // a later failover may have left another tail
		notes = append(notes, note.Outcome.Of("recovered").For(left)...)
	}
	return note.Arrange(slices.Concat(notes, note.Warning.Of("unsearched").For(situation.Unsearched(&st)), review(&st)))
}

// checkCodes are the codes of the findings that say what to check, where that is not "not-replayed".
var checkCodes = map[string]string{
	returnapi.WaitsLost: "displaced", returnapi.WaitsOlder: "review", returnapi.WaitsDeletedTopic: status.OwedDeletedTopic,
	returnapi.WaitsPartly: status.OwedPartlyReplayed, returnapi.WaitsNoCopy: status.OwedNoCopy,
}

// review says what to check about the waiting records, and gives the commands. The review's table names the topics.
func review(st *status.ReturnStatus) (notes []note.Note) {
	r := situation.ReviewOf(st)
	isOwed, isSelected := map[string]bool{}, map[string]bool{} // by entry, and by reason
	for _, e := range st.Owed {
		isOwed[e.Entry] = true
	}
	for _, e := range r.Entries {
		isSelected[e.Reason] = true
	}
	if slices.ContainsFunc(r.ByID, func(e status.ReviewEntry) bool { return !isOwed[e.Entry] }) {
		notes = append(notes, note.Later.Of("restored").
			Asks("The mirror's status says what to do with the records that a restore has removed.", "tidemark mirror status "+st.Mirror))
	}
	overtaken := note.Warning.Of("overtaken").For(situation.Overtaken(r))
	if len(r.Entries) == 0 {
		notes = append(notes, overtaken...)
		if len(r.Others) > 0 {
			notes = append(notes, note.Later.Of("purge").Asks("Remove the incident's entries from the vault.", r.Waive))
		}
		return notes
	}
	var records int64
	for _, t := range r.Topics {
		records += t.Waiting
		for _, reason := range t.Reasons {
			if check := returnapi.WaitTexts[reason].Check; check != "" && isSelected[reason] {
				notes = append(notes, note.Warning.Of(cmp.Or(checkCodes[reason], "not-replayed")).Says("%s", check))
			}
		}
	}
	// Scripts may run the command of the code "replay", so that never writes what needs a review.
	write := note.Later.Of("replay-waiting").
		Asks("Replay the topics that applications miss, by adding --only. Exactly-once output also needs --with-output.", r.Write)
	if situation.NeedsNoReview(r.Entries) {
		write = note.Later.Of("replay").Asks("Replay those that need no review."+unadvised(st), r.Write)
	}
	export := "To see all waiting records, export them."
	if len(r.ByID) > 0 {
		export = "To see the waiting records of this return, export them."
	}
	notes = append(notes,
		note.Warning.Of("in-vault").Says("The vault has %s waiting for your review.", phrase.Count(records, "record")),
		note.Later.Of("export").Asks(export, r.Show))
	if r.Write != "" {
		notes = append(notes, write)
	}
	notes = append(notes, overtaken...)
	if r.WriteTopic != "" && slices.ContainsFunc(r.Entries, func(e status.ReviewEntry) bool { return e.Overtaken > 0 }) {
		notes = append(notes, note.Later.Of("replay-overtaken").
			Asks("For a table that lacks changes, empty it and take a new snapshot. For events, replay the rest by naming the topic.",
				r.WriteTopic))
	}
	return append(notes, note.Later.Of("purge").Asks("Waive the rest, which removes the incident's entries from the vault.", r.Waive))
}

func unadvised(st *status.ReturnStatus) string {
	if !st.Unadvised {
		return ""
	}
	return " If some are output of exactly-once applications, a replay would double them; select the others with --only."
}

// Superseded is the outcome of a return that another failover has followed.
const Superseded = "superseded"

// Operation returns the findings that a return and a restore at the source have in common.
func Operation(st status.ReturnStatus) []note.Note {
	notes := slices.Concat(note.Blocker.Of("halted").For(st.Halted), note.Cover(st.Findings, note.Notice, st.Message...))
	if len(st.Incomplete) > 0 {
		notes = append(notes, note.Loss.Of("incomplete").Says("These topics are not as they were before").About(st.Incomplete...))
	}
	for _, d := range situation.DebtsOf(&st, st.Review.Without(st.Owed)) {
		notes = append(notes, note.Warning.Of(d.Reason).Says("%s %s", d.Problem, d.Next))
	}
	for _, p := range st.Partitions {
		if p.Error != "" && st.Halted == "" {
			notes = append(notes, note.Warning.Of("copy-error").For(p.Topic+": "+p.Error)...)
		}
	}
	return note.Arrange(notes)
}

// Restore returns the findings of a restore on the standby, or of its preview.
func Restore(r status.Restore) []note.Note {
	notes := note.Cover(note.Cover(r.Findings, note.Outcome, r.Message...), note.Warning, r.Warnings...)
	for _, t := range r.Topics {
		notes = append(notes, note.Outcome.Of("topics").Says("Topics").About(t.Topic))
	}
	return note.Arrange(notes)
}

// Rebuild returns the findings of a rebuild from an archive, or of its preview.
func Rebuild(r status.Rebuild) []note.Note {
	notes := note.Cover(note.Cover(r.Findings, note.Outcome, r.Message...), note.Warning, r.Warnings...)
	var topics []string
	var offsets int64
	for _, t := range r.Topics {
		topics, offsets = append(topics, t.Topic), offsets+t.Offsets
	}
	if len(topics) > 0 {
		notes = append(notes,
			note.Outcome.Of("topics").Says("The topics have up to %s", phrase.Count(offsets, "record")).About(topics...))
	}
	for _, n := range changes(r.Difference, nil, 1) {
		switch {
		case n.Severity == note.Loss, len(topics) == 0: // without new topics, retention is all that changes
			n.Text = "Once retention is on: " + n.Text
		case n.Severity == note.Outcome: // it compares a new topic with this cluster's defaults, which it never had
			continue
		}
		notes = append(notes, n)
	}
	return note.Arrange(notes)
}

// Switchover returns the findings of a switchover, or of its preview.
func Switchover(st status.Status, dryRun bool) []note.Note {
	if dryRun {
		st.Situation = nil
	}
	return Promotion(st, true)
}
