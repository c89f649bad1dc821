package situation

import (
	"fmt"
	"slices"

	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/mirror/status"
)

// Debt describes the open vault entries that have one reason.
type Debt struct {
	Reason, Problem, Next, Command string
}

// Debts describes open vault entries. toPrimary has the options with which a replay reaches the primary.
func Debts(owed []status.OwedEntry, toPrimary string) (debts []Debt) {
	for _, reason := range []string{
		status.OwedLostAtSource, status.OwedLeftOver, status.OwedAborted, status.OwedPartlyReplayed,
		status.OwedDeletedTopic, status.OwedConsistent, status.OwedUnmirrored, status.OwedNoCopy,
	} {
		var records int64
		var topics, ids []string
		for _, e := range owed {
			if e.Reason == reason {
				records += e.Records
				topics, ids = append(topics, e.Topic), append(ids, e.Entry)
			}
		}
		if len(ids) == 0 {
			continue
		}
		what := fmt.Sprintf("up to %s of %s", phrase.Count(records, "record"), phrase.Names(topics))
		first, entries := slices.Min(ids), phrase.Names(ids)
		waive := "tidemark vault purge " + first + " --force"
		review := "Review each of the entries " + entries
		if len(ids) == 1 {
			review = "Review the entry " + first
		}
		orWaive := fmt.Sprintf(", or give it up with `%s`.", waive)
		replay := ". Then replay it with `" + ReplayCommand(first, toPrimary) + "`" + orWaive
		d := Debt{Reason: reason, Command: "tidemark vault export " + first}
		switch reason {
		case status.OwedLostAtSource:
			d.Problem = "Kafka has lost " + what + " in a crash or an unclean election. They are only in the vault."
			d.Next = review + ". An application that has lost its offsets too may have written the records again, " +
				"and consumers that had read them would get them twice" + replay
			d.Command = ReplayCommand(first, toPrimary)
		case status.OwedLeftOver:
			d.Problem = "An earlier return or restore has left " + what + " in the vault."
			d.Next = review + replay
		case status.OwedAborted:
			d.Problem = "An aborted return has saved " + what + " in the vault, and may have deleted them at Kafka."
			d.Next = "Leave the entries " + entries + " until the next return, whose result says which of them to replay."
		case status.OwedPartlyReplayed:
			d.Problem = "A replay has left " + what + " in the vault, which are exactly-once output, belong to unfinished " +
				"transactions, or have keys that may have been deleted."
			d.Next = review + ". Then repeat its replay with --again" + orWaive
		case status.OwedDeletedTopic:
			d.Problem = "The vault has " + what + " that had not been mirrored when the topic was deleted here."
			d.Next = review + ". Then replay it with `" + ReplayCommand(first+" --create", toPrimary) + "`" + orWaive
		case status.OwedConsistent:
			d.Problem = "A consistent failover has moved " + what + " to the vault."
			d.Next = "A return looks for them at Kafka. Without one, replay or purge their entries."
			d.Command = "tidemark vault list"
		case status.OwedUnmirrored:
			d.Problem = "The vault has " + what + " that Kafka had accepted, and that were never mirrored."
			d.Next = review + replay
			if toPrimary == "" {
				d.Next = "Leave the entries " + entries + " to the return. Replay or purge them only if there will be none."
			}
		case status.OwedNoCopy:
			d.Problem = "No node has a readable copy of " + what + " that had been saved for a replay."
			d.Next = fmt.Sprintf("Unless a vault's disk can be recovered, give up the entries %s.", entries)
			d.Command = waive
		}
		debts = append(debts, d)
	}
	return debts
}

// DebtsOf is Debts for entries that the status of a return or a restore names.
func DebtsOf(r *status.ReturnStatus, owed []status.OwedEntry) []Debt {
	if ReviewOf(r).FailedOver {
		return Debts(owed, "")
	}
	return Debts(owed, ReplayTarget(r.Bootstrap, r.Secured))
}

// OwedItems returns the check's warning about a mirror's open vault entries, if it has any.
func OwedItems(mirror string, owed []status.OwedEntry) []verdict.Note {
	if len(owed) == 0 {
		return nil
	}
	var records int64
	var topics []string
	for _, e := range owed {
		records += e.Records
		topics = append(topics, e.Topic)
	}
	return []verdict.Note{{
		Area: verdict.WayBack, Level: verdict.Warn, Fix: "tidemark mirror status " + mirror,
		Detail: fmt.Sprintf("the vault has up to %s of %s waiting for your review",
			phrase.Count(records, "record"), phrase.Names(topics)),
	}}
}

// withOwed amends any situation with the open vault entries that it does not cover. isOffered has the operations whose
// entries it does.
func (f Facts) withOwed(s *status.Situation, isOffered map[string]bool) {
	owed := slices.DeleteFunc(slices.Clone(f.Owed), func(e status.OwedEntry) bool { return isOffered[e.OfferedBy] })
	toPrimary := ""
	if s.Primary == nil {
		toPrimary = ReplayTarget(f.SourceBootstrap, f.Secured)
	}
	for _, d := range Debts(owed, toPrimary) {
		if s.Level == verdict.Pass {
			s.Level, s.Risk, s.Next, s.Command = verdict.Warn, d.Problem, d.Next, d.Command
			continue
		}
		s.Causes = append(s.Causes, status.Cause{Level: verdict.Warn, Subject: "vault", Detail: d.Problem + " " + d.Next, Fix: d.Command})
	}
}
