package situation

import (
	"fmt"
	"slices"

	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
)

// selfHealing is how long the source may need to end an outage by itself. Kafka replaces a dead leader after nine seconds (18
// with ZooKeeper), and a mirror notices the new leader within its request timeout.
const selfHealing = types.Millis(45_000)

// sourceDegraded describes a mirror whose source responds, but is partly down.
func (f Facts) sourceDegraded(s *status.Situation, outages []status.Outage) {
	s.State, s.Outages = status.SituationSourceDegraded, outages
	s.Happening = "The source is partly down: " + f.outagesText(outages)
	s.FailoverPrice = f.failoverPrice()
	if risks := f.outageRisks(outages); risks != "" {
		s.FailoverPrice.Statement = sentences(s.FailoverPrice.Statement, risks)
		s.FailoverPrice.Lossless = false
	}
	s.Risk = s.FailoverPrice.Statement
	s.Operations = []string{opFailover, opDrill}

	own := f.causesBesideOutage()
	isLasting := slices.ContainsFunc(outages, func(o status.Outage) bool { return f.Now-o.Since >= selfHealing })
	if isLasting {
		s.Next = "Repair the source and wait, or fail over if applications cannot wait. A failover moves all applications, " +
			"so first stop those that still use the source, unless a route hook moves them."
		s.Command, s.Suggested = f.command("failover"), opFailover
	} else {
		s.Level = verdict.Warn
		s.Next = "Wait, because an election or a restart at the source may end this by itself."
		s.Command = f.command("status", "--watch")
	}
	s.Causes = slices.Concat(f.outageCauses(outages, s.Level), own)
	if n := countFailing(own); n > 0 {
		s.Level = verdict.Fail
		s.Next += fmt.Sprintf(" The standby also has %s of its own.", phrase.Count(n, "problem"))
	}
}

func countFailing(causes []status.Cause) (n int) {
	for _, c := range causes {
		if c.Level == verdict.Fail {
			n++
		}
	}
	return n
}

// causesBesideOutage lists the causes that the source's outage does not explain. A failing sync probably follows from the
// outage, so it is only a warning.
func (f Facts) causesBesideOutage() []status.Cause {
	rest := *f.Status
	rest.Reason = ""
	rest.Partitions = slices.DeleteFunc(slices.Clone(rest.Partitions), func(p status.PartitionStatus) bool {
		return !isCopyable(f.partitionOutage(&p))
	})
	rest.Readiness = nil
	for _, n := range f.Status.Readiness {
		if n.Kind == verdict.Unproven && n.Summary {
			continue
		}
		if n.Kind == verdict.Unproven && n.Level == verdict.Fail {
			n.Level = verdict.Warn
		}
		rest.Readiness = append(rest.Readiness, n)
	}
	f.Status = &rest
	return f.causes(false)
}

// outageRisks says what a failover costs during these outages, beyond the records that have not been copied.
func (f Facts) outageRisks(outages []status.Outage) string {
	hasDead := slices.ContainsFunc(outages, func(o status.Outage) bool { return o.Partitions+o.Internal > 0 && !isCopyable(o) })
	hasDeadInternal := slices.ContainsFunc(outages, func(o status.Outage) bool { return o.Internal > 0 && !isCopyable(o) })
	rejectsWrites := slices.ContainsFunc(outages, func(o status.Outage) bool {
		return o.Kind == status.OutageUnderMinISR && o.Partitions > 0
	})
	groups := status.GroupsOn(f.Status.TransactionalGroups, nil)
	return sentences(
		when(rejectsWrites, "Records written with acks=1 are not committed without enough in-sync replicas, and would be lost."),
		when(hasDeadInternal, "Groups whose coordinator is down would resume at their last mirrored offsets."),
		exactlyOnceRisk(groups),
		when(len(groups) > 0 && hasDead,
			"It drops the transactions that depend on a partition that is down, and its preview names their applications."))
}

func exactlyOnceRisk(groups []string) string {
	return when(len(groups) > 0, "A failover goes back to a consistent point to keep these groups exactly-once: %s.", phrase.Names(groups))
}
