package situation

import (
	"fmt"
	"slices"

	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
)

// selfHealing is for how long an outage may be one that the source ends by itself. Kafka replaces a dead leader after
// nine seconds (18 with ZooKeeper), and a mirror notices the new one within its request timeout.
const selfHealing = types.Millis(45_000)

// sourceDegraded describes a mirror whose source responds, but is partly down.
func (f Facts) sourceDegraded(s *status.Situation, outages []status.Outage) {
	s.State, s.Outages = status.SituationSourceDegraded, outages
	s.Happening = "The source is partly down: " + f.outagesText(outages)
	s.Risk = f.degradedRisk(outages)
	s.Operations = []string{opFailover, opDrill}

	own := f.causesBesideOutage()
	isLasting := slices.ContainsFunc(outages, func(o status.Outage) bool { return f.Now-o.Since >= selfHealing })
	if isLasting {
		s.Next = "Repair the source and wait, or fail over if applications cannot wait. A failover moves all applications, " +
			"so first stop those that still use the source, unless a route hook moves them."
		s.Command, s.Suggested = f.failoverCommand(), opFailover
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

// causesBesideOutage lists the causes that the source's outage does not explain. A sync that fails probably follows
// from it, and is only a warning.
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

// failoverCommand returns the command that previews a failover and asks for confirmation.
func (f Facts) failoverCommand() string {
	if len(status.GroupsOn(f.Status.TransactionalGroups, nil)) > 0 {
		return f.command("failover", "--consistent")
	}
	return f.command("failover")
}

// degradedRisk gives the price of a failover now, separately for the partitions that cannot be copied and the others.
func (f Facts) degradedRisk(outages []status.Outage) string {
	var dead, live, doubtful []status.PartitionStatus
	for _, p := range f.Status.Partitions {
		switch {
		case p.Promotion != nil, p.Kept:
		case !isCopyable(f.partitionOutage(&p)):
			dead = append(dead, p)
		case p.Loss != nil && p.Loss.Known && p.State != status.StateFailed && p.Loss.BelowStart+p.Loss.Damaged == 0:
			live = append(live, p)
		default:
			doubtful = append(doubtful, p)
		}
	}
	risk := sentences(deadRisk(dead), liveRisk(live, len(dead)+len(doubtful) > 0))
	if sum := status.SumLoss(doubtful); sum != nil {
		risk = sentences(risk, fmt.Sprintf("For %s with other problems:", phrase.Count(len(doubtful), "partition")), sum.Statement)
	}
	hasDeadInternal := slices.ContainsFunc(outages, func(o status.Outage) bool { return o.Internal > 0 && !isCopyable(o) })
	rejectsWrites := slices.ContainsFunc(outages, func(o status.Outage) bool {
		return o.Kind == status.OutageUnderMinISR && o.Partitions > 0
	})
	groups := status.GroupsOn(f.Status.TransactionalGroups, nil)
	return sentences(risk,
		when(rejectsWrites, "Records written with acks=1 are not committed without enough in-sync replicas, and would be lost."),
		when(hasDeadInternal, "Groups whose coordinator is down would resume at their last mirrored offsets."),
		exactlyOnceRisk(groups),
		when(len(groups) > 0 && (len(dead) > 0 || hasDeadInternal),
			"It drops the transactions that depend on a partition that is down, and its preview names their applications."))
}

func exactlyOnceRisk(groups []string) string {
	return when(len(groups) > 0, "Only a consistent failover keeps these groups exactly-once: %s.", phrase.Names(groups))
}

func deadRisk(dead []status.PartitionStatus) string {
	sum := status.SumLoss(dead)
	if sum == nil {
		return ""
	}
	subject := "In the " + phrase.Count(len(dead), "partition") + " that cannot be copied, a failover now "
	if sum.Unknown == len(dead) {
		return subject + "loses an unknown number of records."
	}
	return sentences(subject+"loses"+when(sum.Records > 0, " up to %s that the mirror has seen, and", phrase.Count(sum.Records, "record")),
		fmt.Sprintf("anything that the source accepted after %s.", status.UTC(sum.SeenAt)),
		when(sum.Unknown > 0, "The loss is not known for %d of them.", sum.Unknown))
}

// largeLag is the lag from which a failover's last copy may not reach the source's ends.
const largeLag = 5000

func liveRisk(live []status.PartitionStatus, hasOthers bool) string {
	sum := status.SumLoss(live)
	if sum == nil {
		return ""
	}
	subject := "the " + when(hasOthers, "other ") + phrase.Count(len(live), "partition")
	unchecked := when(sum.Unchecked > 0, "%d of them may hold deleted keys or aborted records.", sum.Unchecked)
	if sum.Records == 0 || sum.Ms != status.UnknownMs && sum.Ms < largeLag {
		return sentences(fmt.Sprintf("In %s, a failover loses nothing that the source has committed, "+
			"because it first copies the rest.", subject), unchecked)
	}
	return sentences(fmt.Sprintf("In %s, the mirror is up to %s behind. A failover first copies for five seconds, "+
		"and loses what remains.", subject, phrase.Count(sum.Records, "record")), unchecked)
}
