package situation

import (
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/mirror/status"
)

// rebuilt describes a mirror that a rebuild from the archive has recreated.
func (f Facts) rebuilt() status.Situation {
	s := status.Situation{
		State: status.SituationFailedOver, Level: verdict.Warn, Causes: []status.Cause{}, Primary: f.primary(), Operations: []string{opReturn},
		Happening: "Rebuilt from the archive: " + counted(f.Rebuilt, "topic", "is", "are") + " writable here",
		Risk:      "Anything that was not archived is missing.",
		Next:      "Point the clients at this cluster, or return to a new Kafka.",
		Command:   f.adminCommand("return", "--to", "HOST:PORT", "--dry-run"),
	}
	if f.IgnoresACLs {
		s.Risk += " The ACLs are not enforced, so every client can read the records: set authorizer=acl."
	}
	if len(f.WithoutRetention) > 0 {
		s.Risk += " These topics have no retention limit, and grow: " + phrase.Names(f.WithoutRetention) + "."
		s.Next, s.Command = "Once the applications have caught up, turn retention back on. Add the rebuild's --at, if it had one.", "tidemark archive rebuild --restore-retention"
	}
	return s
}
