package briefing

import (
	"slices"
	"strings"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/mirror/report/situation"
	"tidemark/internal/mirror/status"
)

// Situation returns a mirror's situation as findings. s may be nil.
func Situation(s *status.Situation) []note.Note {
	if s == nil {
		return nil
	}
	risk := note.Notice
	if s.OnlyAtSource > 0 {
		risk = note.Loss
	}
	notes := slices.Concat(note.Outcome.Of("situation").For(s.Happening+"."), risk.Of("risk").For(s.Risk), Causes(s.Causes))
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
	notes := Situation(st.Situation)
	for i, n := range notes {
		if n.Code == "risk" && !lossless {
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
		notes = append(notes, note.After.Of("positions").
			Asks("If consumers store their own offsets (Flink, Spark), check that they skip no new records.",
				"tidemark mirror positions "+st.Mirror))
	}
	return note.Arrange(note.Cover(append(notes, st.Findings...), note.Notice, st.Message...))
}

// Return returns the findings of a return in progress, or of its result.
func Return(st status.ReturnStatus) []note.Note {
	notes := Operation(st)
	if st.Phase != meta.ReturnDone || len(st.Bootstrap) == 0 { // an older node reports neither the addresses nor the tails
		return notes
	}
	if problem, next, command := situation.Stranded(&st); problem != "" {
		notes = append(notes, note.Warning.Of("stranded").Says("%s", problem), note.Fix.Of("stranded").Asks(next, command))
	}
	switch left, command := situation.Recovery(&st); {
	case command != "":
		notes = append(notes, note.Loss.Of("in-vault").Says("%s", left),
			note.After.Of("replay").Asks("Replay the vault's records to Kafka.", command))
	case st.Unsearched != "":
		notes = append(notes, note.Warning.Of("unsearched").For(left)...)
	case !note.Has(notes, Superseded): // a later failover may have left another tail
		notes = append(notes, note.Outcome.Of("recovered").For(left)...)
	}
	if displaced, command := situation.Displaced(&st); displaced != "" {
		notes = append(notes, note.Loss.Of("displaced").Says("%s", displaced),
			note.After.Of("replay-displaced").Asks("Replay them to Kafka.", command))
	}
	if skipped, command := situation.Skipped(&st); skipped != "" {
		notes = append(notes, note.Loss.Of("skipped").Says("%s", skipped),
			note.After.Of("deliver").Asks("Deliver the skipped records, if the other consumers may get them twice.", command))
	}
	return note.Arrange(slices.Concat(notes, note.Warning.Of("not-replayed").For(situation.NotReplayed(&st)),
		note.Loss.Of("review").For(situation.Review(&st))))
}

// Superseded is the outcome of a return that another failover has followed.
const Superseded = "superseded"

// Operation returns the findings that a return and a restore at the source have in common.
func Operation(st status.ReturnStatus) []note.Note {
	notes := slices.Concat(note.Blocker.Of("halted").For(st.Halted), note.Cover(st.Findings, note.Notice, st.Message...))
	if len(st.Incomplete) > 0 {
		notes = append(notes, note.Loss.Of("incomplete").Says("These topics are not as they were before").About(st.Incomplete...))
	}
	for _, d := range situation.Debts(st.Owed, situation.ReplayTarget(st.Bootstrap, st.Secured)) {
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
