package findings

import (
	"slices"
	"strings"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/note"
)

// The findings that an operation stores for its result. Their codes must not change.
var (
	Restart        = note.After.Of("restart").Asks("Unless they recover after the cutover, restart these clients at Kafka")
	RestartStalled = note.After.Of("restart-stalled").
			Asks("To avoid a stall of about 40 seconds, restart these idle franz-go producers")
	MoveClients = note.After.Of("move-clients").Asks("After the cutover, point the producers at Kafka, " +
		"and restart every consumer there")
	StartAtOnce    = note.After.Of("offset-expiry").Asks("Start these groups at once, before Kafka expires their offsets")
	Renumbered     = note.Before.Of("renumbered") // it must precede the restarts
	ResumeOperator = note.Later.Of("resume-operator").
			Asks("If you have paused a topic operator, give it the topics' final settings, and resume it.")
	Aborted      = note.Warning.Of("aborted-transactions")
	Unfenced     = note.Warning.Of("unfenced-producers")
	Unanswered   = note.Warning.Of("unanswered-request")
	Recopied     = note.Warning.Of("logs-copied-again")
	HiddenEpochs = note.Warning.Of("hidden-epochs")
	Holes        = note.Loss.Of("holes")
	LeftBehind   = note.Loss.Of("left-behind")
	Expired      = note.Loss.Of("tail-expired")
	Unselected   = note.Detail.Of("unselected")
	Routed       = note.Outcome.Of("route")
	Delivered    = note.Outcome.Of("delivered")
	Routine      = note.Detail.Of("routine")

	stored = []note.Note{Restart, RestartStalled, MoveClients, StartAtOnce, Renumbered, ResumeOperator, Aborted, Holes,
		Routed, Delivered, Routine, HiddenEpochs, Unfenced, LeftBehind, Expired, Unselected, Unanswered, Recopied}
)

// RestartCost says what the restart of these clients costs, if one has the client id of a Kafka Streams thread.
func RestartCost(clientIDs ...string) []note.Note {
	if !slices.ContainsFunc(clientIDs, func(id string) bool { return strings.Contains(id, "-StreamThread-") }) {
		return nil
	}
	return []note.Note{note.Notice.Of("streams-pause").Says("A restart pauses Kafka Streams " +
		"for its session.timeout.ms " +
		"(45 s by default), because it does not leave its group. Stopping it before the cutover saves nothing.")}
}

// Record stores one of those findings, with the messages that it stands for.
func Record(r *meta.Return, n note.Note, messages ...string) {
	r.Notes = append(r.Notes, messages...)
	r.Findings = append(r.Findings, meta.ReturnFinding{
		Code: n.Code, Subjects: slices.Concat(n.Subjects), Notes: slices.Concat(messages),
	})
}

// Recorded returns an operation's findings. Steps, and what is left behind, apply only once the clients belong at Kafka.
func Recorded(r *meta.Return) (notes []note.Note) {
	for _, f := range r.Findings {
		i := slices.IndexFunc(stored, func(n note.Note) bool { return n.Code == f.Code })
		if i < 0 {
			continue
		}
		n := stored[i].About(f.Subjects...)
		followsCutover := n.Severity.IsStep() || n.Code == LeftBehind.Code
		if followsCutover && r.Phase != meta.ReturnMirroring && r.Phase != meta.ReturnDone {
			n.Severity = note.Detail
		}
		notes = append(notes, n.For(f.Notes...)...)
		if len(f.Notes) == 0 && n.Severity.IsStep() {
			notes = append(notes, n)
		}
		if n.Code == Restart.Code && n.Severity.IsStep() {
			notes = append(notes, RestartCost(n.Subjects...)...)
		}
	}
	return notes
}

// HasRecopied reports whether the standby could not keep all its logs after a return with a guest.
func HasRecopied(r *meta.Return) bool {
	return slices.ContainsFunc(r.Findings, func(f meta.ReturnFinding) bool { return f.Code == Recopied.Code })
}

// nothingDeleted is the code of a finding that only an abort reads.
const nothingDeleted = "nothing-deleted"

// RecordNothingDeleted stores that a return is aborted before it has deleted or created any of its topics at Kafka.
func RecordNothingDeleted(r *meta.Return) {
	r.Findings = append(r.Findings, meta.ReturnFinding{Code: nothingDeleted})
}

// HasDeletedNothing reports whether RecordNothingDeleted was called. Any topic with another id is then somebody else's.
func HasDeletedNothing(r *meta.Return) bool {
	return slices.ContainsFunc(r.Findings, func(f meta.ReturnFinding) bool { return f.Code == nothingDeleted })
}
