package situation

import (
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/mirror/status"
)

// AddFollower adds the check's failures of a mirror's follower.
func AddFollower(s *status.Situation, items []verdict.Note) {
	for _, item := range items {
		if item.Level == verdict.Pass {
			continue
		}
		s.Causes = append(s.Causes, status.Cause{Level: item.Level, Subject: "follower", Detail: item.Detail, Fix: item.Fix})
		if item.Level.Severity() > s.Level.Severity() {
			s.Level, s.Next, s.Command = item.Level, "Repair the follower, or abort it.", item.Fix
		}
	}
}
