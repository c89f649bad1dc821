package situation

import (
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/mirror/status"
)

// The steps after a rebuild.
const (
	stepUsers   = "If clients authenticate, add their users with `tidemark user import`: the archive has none."
	stepRoute   = "Move the source's broker addresses to this cluster."
	stepPoint   = "Point the clients at this cluster."
	stepRestart = "Restart the clients, because the topics have new ids."

	stepRetention    = "Once the applications have caught up, turn retention back on. Add the rebuild's --at, if it had one."
	retentionCommand = "tidemark archive rebuild --restore-retention"
)

// RebuildSteps says how clients get to a rebuilt cluster. unrouted are the mirrors whose addresses a hook can move.
func RebuildSteps(unrouted []string) []note.Note {
	move := note.After.Of("move-clients").Asks(stepPoint)
	for _, mirror := range unrouted {
		move.Action, move.Commands = stepRoute, append(move.Commands, "tidemark mirror route "+mirror)
	}
	return []note.Note{note.After.Of("users").Asks(stepUsers), move, note.After.Of("restart").Asks(stepRestart)}
}

// rebuilt describes a mirror that a rebuild from the archive has recreated.
func (f Facts) rebuilt() status.Situation {
	s := status.Situation{
		State: status.SituationFailedOver, Level: verdict.Warn, Causes: []status.Cause{}, Primary: f.primary(), Operations: []string{opReturn},
		Happening: "Rebuilt from the archive: " + counted(f.Rebuilt, "topic", "is", "are") + " writable here",
		Risk:      "Anything that was not archived is missing.",
		Next:      "To move on to a new Kafka, preview a return.",
		Command:   f.adminCommand("return", "--to", "HOST:PORT", "--dry-run"),
	}
	if f.IgnoresACLs {
		s.Risk += " The ACLs are not enforced, so every client can read the records: set authorizer=acl."
	}
	if len(f.WithoutRetention) > 0 {
		s.Risk += " These topics have no retention limit, and grow: " + phrase.Names(f.WithoutRetention) + "."
		s.Next, s.Command = stepRetention, retentionCommand
	}
	switch {
	case f.AwaitsRoute:
		s.Next, s.Command = sentences(stepUsers, stepRoute, stepRestart), f.command("route")
		if len(f.WithoutRetention) > 0 {
			s.Causes = []status.Cause{{Level: verdict.Warn, Subject: "retention", Detail: stepRetention, Fix: retentionCommand}}
		}
	case s.Primary.Producers+s.Primary.Consumers > 0:
		if len(f.WithoutRetention) == 0 {
			s.Suggested = opReturn
		}
	case f.Status.Route != nil: // the hook has moved the addresses
		s.Next = sentences(stepUsers, stepRestart, s.Next)
	default:
		s.Next = sentences(stepUsers, stepPoint, stepRestart, s.Next)
	}
	return s
}
