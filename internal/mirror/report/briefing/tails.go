package briefing

import (
	"slices"

	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/outcome"
	"tidemark/internal/core/standby/returnplan/returnapi"
	"tidemark/internal/mirror/status"
)

// withTails lets one line for each topic say what becomes of it and of its tail. The planner's findings that would name
// those topics again become details.
func withTails(p status.ReturnPlan, notes []note.Note) []note.Note {
	if !slices.ContainsFunc(p.Topics, func(t status.ReturnTopicPlan) bool { return fateOf(t) != "" }) {
		return notes
	}
	isTruncated := map[string]bool{}
	for i, n := range notes {
		switch n.Code {
		case "truncated":
			for _, topic := range n.Subjects {
				isTruncated[topic] = true
			}
			notes[i].Severity = note.Detail
		case "deliver", "replay", "withheld", "schemas":
			notes[i].Severity = note.Detail
		}
	}
	for _, t := range p.Topics {
		isNamed := modeTexts[t.Mode] != ""
		if !isNamed && (isTruncated[t.Topic] || fateOf(t) != "") {
			text := "Kafka's unmirrored records are already in the vault for"
			if isTruncated[t.Topic] {
				text = "A truncation has moved Kafka's unmirrored records to the vault in"
			}
			notes = append(notes, note.Outcome.Of("truncated").Says("%s", text).About(t.Topic).Asks(fateOf(t)))
		}
		if t.Deliver {
			notes = append(notes, note.Warning.Of("delivered-again").
				Says("Consumers that had read the unmirrored records at Kafka get the delivered ones again."))
		}
		if check := returnapi.WaitTexts[t.Waits].Check; check != "" {
			if t.Waits == returnapi.WaitsOutput { // the review says what to check
				check = "Windows and joins do not write their output again if its input is older than their grace period."
			}
			notes = append(notes, note.Warning.Of(t.Waits).Says("%s", check))
		}
	}
	return notes
}

// fateOf says what becomes of a tail that leaves Kafka, or returns "".
func fateOf(t status.ReturnTopicPlan) string {
	switch {
	case t.Deliver && t.Waits != "":
		return "The unmirrored records are delivered after the newer ones, except those that are " +
			returnapi.WaitTexts[t.Waits].Why + "."
	case t.Deliver:
		return "The unmirrored records are delivered after the newer ones."
	case t.Waits == returnapi.WaitsUndelivered:
		return "The unmirrored records wait in the vault for a replay."
	case t.Waits != "":
		return "The unmirrored records wait, because they are " + returnapi.WaitTexts[t.Waits].Why + "."
	}
	return ""
}

// tailLosses returns the findings of a return's difference. A tail that is delivered is no loss, and withTails has
// named the topics of the others.
func tailLosses(p status.ReturnPlan) []note.Note {
	if p.Difference == nil {
		return nil
	}
	plans := map[string]status.ReturnTopicPlan{}
	for _, t := range p.Topics {
		plans[t.Topic] = t
	}
	d := *p.Difference
	d.Changes = nil
	var waiting int64
	for _, c := range p.Difference.Changes {
		switch t := plans[c.Topic]; {
		case c.Kind != outcome.KindNewerLeave, c.Harm != "", fateOf(t) == "":
			d.Changes = append(d.Changes, c)
		case t.Waits != "":
			waiting += c.Offsets
		}
	}
	notes := changes(&d, p.Findings, 1)
	if waiting > 0 {
		notes = append(notes, note.Loss.Of(outcome.KindNewerLeave).
			Says("Kafka loses up to %s, unless you replay them from the vault.", phrase.Count(waiting, "record")))
	}
	return notes
}
