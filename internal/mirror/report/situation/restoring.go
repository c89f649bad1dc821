package situation

import (
	"fmt"
	"slices"

	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
)

// changeShown is how long a destructive change stays in the headline, as long as its alert lasts.
const changeShown = types.Millis(60 * 60 * 1000)

// aclsRemoved is a kind of status.DestructiveChange.
const aclsRemoved = "ACLS_REMOVED"

func inProgress(r *status.ReturnStatus) bool {
	return r != nil && r.Phase != meta.ReturnDone && r.Phase != meta.ReturnAborted
}

// withRestores amends a situation with the restores in progress, or else with a recent destructive change.
func (f Facts) withRestores(s *status.Situation) {
	r, calm := f.SourceRestore, s.Level == verdict.Pass && s.Primary == nil
	if left, _ := Removed(r); left != "" && s.Primary == nil {
		s.Causes = append(s.Causes, status.Cause{Level: verdict.Warn, Subject: "restore", Detail: left + " Replay or purge them.",
			Fix: f.command("restore", "--to-source", "--status")})
	}
	if r != nil && len(r.Withheld)+len(r.Rewritten) > 0 && s.Primary == nil {
		s.Causes = append(s.Causes, status.Cause{Level: verdict.Warn, Subject: "restore",
			Detail: "The newer records of " + topicsOf(slices.Concat(r.Withheld, r.Rewritten)) +
				" are only in the vault, and need a review.",
			Fix: f.command("restore", "--to-source", "--status")})
	}
	switch change := f.newestChange(); {
	case inProgress(r) && s.State == status.SituationSourceDown:
		s.Causes = append(s.Causes, status.Cause{
			Level: verdict.Warn, Subject: "restore", Detail: "a restore at the source is unfinished, in the phase " +
				string(r.Phase),
			Fix: f.command("restore", "--to-source", "--status"),
		})
	case inProgress(r):
		f.restoringAtSource(s)
	case len(f.Copying) > 0 && calm:
		s.State, s.Level = status.SituationRestoring, verdict.Warn
		s.Happening += ". Restoring a copy on this cluster, under the prefix " + phrase.Names(f.Copying)
		s.Risk = sentences("The restore does not touch the source, and mirroring continues.", s.Risk)
		s.Next, s.Command = "Wait until the copy is ready.", f.command("history")
	case change == nil:
	case change.Kind == aclsRemoved: // a revocation is routine, and loses no record
		s.Causes = append(s.Causes, status.Cause{Level: verdict.Warn, Subject: subjectOf(change),
			Detail: change.Detail + ". If that was intended, do nothing", Fix: f.command("history")})
	case calm:
		s.State, s.Level = status.SituationDestructiveChange, verdict.Warn
		s.Happening += ". A destructive change was copied from the source " + span(f.Now-change.At) + " ago"
		s.Risk = sentences(fmt.Sprintf("%s: %s. The earlier state is only in the history, which expires.",
			subjectOf(change), change.Detail), s.Risk)
		s.Next, s.Command = "If it was a mistake, restore the earlier state. Otherwise do nothing. The history also lists any earlier changes.", f.command("history")
		s.Operations, s.Suggested = append([]string{opRestore}, s.Operations...), opRestore
	default:
		s.Causes = append(s.Causes, status.Cause{Level: verdict.Warn, Subject: subjectOf(change), Detail: "destructive change: " + change.Detail, Fix: f.command("history")})
	}
}

func (f Facts) restoringAtSource(s *status.Situation) {
	r := f.SourceRestore
	// The mirror sees a replaced topic as deleted and recreated, which the restore resolves.
	causes := slices.DeleteFunc(s.Causes, func(c status.Cause) bool {
		code, _ := core.ReasonOf(c.Detail)
		return code == core.TopicIDMismatch || code == core.SourceTopicGone || c.Subject == "mirror"
	})
	*s = status.Situation{State: status.SituationRestoring, Level: verdict.Warn, Operations: []string{opRestore}, Causes: causes,
		Happening: fmt.Sprintf("Restoring at the source: %s", status.PhaseText(r.Phase)) +
			when(r.Total > 0, ", %d of %d offsets copied", r.Copied, r.Total),
		Risk: "What is being restored is incomplete at the source until the restore ends.",
		Next: "Wait, and keep its clients stopped.", Command: f.command("restore", "--to-source", "--status")}
	if r.Halted != "" {
		s.State, s.Level, s.Happening = status.SituationHalted, verdict.Fail,
			"The restore at the source has halted in the phase "+string(r.Phase)
		s.Next, s.Suggested = "Fix the cause below and repeat the restore's command, or abort it with --abort.", opRestore
		if r.HaltCode == meta.HaltMigrated {
			s.Next, s.Command = "Abort this restore, and preview a new one.", f.command("restore", "--to-source", "--abort")
		}
		s.Causes = append([]status.Cause{{Level: verdict.Fail, Subject: "restore", Detail: phrase.Brief(r.Halted)}}, s.Causes...)
	} else if r.Waiting != "" {
		s.Causes = append(s.Causes, status.Cause{Level: verdict.Warn, Subject: "restore", Detail: phrase.Brief(r.Waiting)})
	}
}

// newestChange returns the newest destructive change, unless it is old, or a restore or a change of the primary has
// followed it. The history still lists those.
func (f Facts) newestChange() (newest *status.DestructiveChange) {
	since := max(f.Now-changeShown, f.RestoredAt, f.ReturnedAt)
	if f.Status.State == status.StateStopped {
		return nil
	}
	for _, n := range f.Nodes {
		if c := n.Change; c != nil && c.At > since && (newest == nil || c.At > newest.At) {
			newest = c
		}
	}
	return newest
}

func subjectOf(c *status.DestructiveChange) string {
	switch {
	case c.Topic != "":
		return "Topic " + c.Topic
	case c.Group != "":
		return "Group " + phrase.Names([]string{c.Group})
	}
	return "ACLs"
}
