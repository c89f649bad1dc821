package situation

import (
	"fmt"
	"slices"
	"strings"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/status"
	"tidemark/internal/protocol/source"
)

const (
	// returnShown is how long a finished return stays in the headline of a healthy mirror.
	returnShown = types.Millis(60 * 60 * 1000)
	// firstSyncs is how long after a return the errors of the outage may still be reported.
	firstSyncs = types.Millis(30_000)
)

// returning describes a return to Kafka that has not ended.
func (f Facts) returning() status.Situation {
	r, kafka := f.Return, kafkaOf(f.Return)
	s := status.Situation{State: status.SituationReturning, Level: verdict.Warn, ReturnStartedAt: r.StartedAt, Operations: []string{opAbort},
		Happening: "Returning to " + kafka + ": " + r.Progress(), ReturnBacklog: r.Backlog,
		Risk: fmt.Sprintf("This cluster is still the primary. Retention and compaction have been suspended for %s, so the disks of both clusters fill. "+
			"Kafka's settings are changed until the return ends.", span(f.Now-r.StartedAt)),
		Next: "Wait, and keep the clients on this cluster.", Command: f.command("return", "--status")}
	switch r.Phase {
	case meta.ReturnDraining:
		s.Happening, s.Risk = "Returning to "+kafka+": cutting over", "Writes are paused. If the cutover times out, they resume here."
	case meta.ReturnRestoring:
		s.Happening, s.Risk, s.Operations = "Returning to "+kafka+": restoring its settings", "Writes are paused.", nil
	case meta.ReturnMirroring:
		s.Happening, s.Risk, s.Operations = kafka+" is the primary", "This cluster is not its standby yet.", nil
		s.Next, s.Command = f.moveToKafka()
	case meta.ReturnAborting:
		s.Happening, s.Operations = "Aborting the return to "+kafka, nil
		s.Next, s.Command = "Wait. If Kafka is lost, force the abort.", f.command("return", "--abort", "--force")
	default:
		s.Primary, s.Causes = f.primary(), f.causes(true)
	}
	switch {
	case r.Halted != "":
		s.State, s.Level, s.Happening = status.SituationHalted, verdict.Fail, "The return to "+kafka+
			" has halted in the phase "+string(r.Phase)
		s.Next, s.Command = "Fix the cause below and resume the return"+when(len(s.Operations) > 0, ", or abort it with --abort")+".", f.command("return")
		if r.CopyOnly {
			s.Command += " --copy-only"
		}
		s.Operations, s.Suggested = append([]string{opResume}, s.Operations...), opResume
		if r.HaltCode == meta.HaltInterference && slices.Contains(s.Operations, opAbort) { // resuming would halt again
			s.Next, s.Command = "Stop the client that uses Kafka, abort this return, and preview a new one.", f.command("return", "--abort")
			s.Operations, s.Suggested = []string{opAbort}, opAbort
		}
		if r.HaltCode == meta.HaltInterference && r.Phase == meta.ReturnAborting {
			s.Next = "Find out which cluster the applications use, and force the abort."
			s.Command = f.command("return", "--abort", "--force")
			s.Operations, s.Suggested = []string{opAbort}, opAbort
		}
		if r.HaltCode == meta.HaltMigrated {
			s.Next, s.Command = "Abort this return, and preview a new one.", f.command("return", "--abort")
			s.Operations, s.Suggested = []string{opAbort}, opAbort
		}
		s.Causes = append([]status.Cause{{Level: verdict.Fail, Subject: "return", Detail: phrase.Brief(r.Halted)}}, s.Causes...)
	case r.CaughtUp && r.CopyOnly:
		s.Happening = "Returning to " + kafka + ": the copy has caught up"
		s.Next, s.Command = "Cut over. Without a route hook, stop the consumers first or add --move-clients.", f.command("return")
		s.Operations, s.Suggested = []string{opResume, opAbort}, opResume
	case r.Behind != "":
		s.Level, s.Next = verdict.Fail, "The return is falling behind: "+r.Behind+"."
	case r.Waiting != "":
		s.Next = "The return is waiting, and continues by itself once the cause has gone."
		s.Causes = append(s.Causes, status.Cause{Level: verdict.Warn, Subject: "return", Detail: phrase.Brief(r.Waiting)})
	}
	return s
}

// moveToKafka returns the next step once a return has made Kafka the primary.
func (f Facts) moveToKafka() (next, command string) {
	route, watch := f.Status.Route, f.command("return", "--status")
	switch {
	case route == nil || route.Target != meta.RouteSource || route.At < f.Return.StartedAt:
		return "Move the clients there.", watch
	case route.State == meta.RouteDone:
		return "The route hook has moved the addresses there. Wait until this cluster is the standby.", watch
	case route.State == meta.RoutePending:
		return "Wait for the route hook, which is moving the addresses there.", watch
	}
	return "The route hook has failed, so some or all clients have not moved. Fix the cause, and run it again.",
		f.command("route", "--to", meta.RouteSource)
}

// kafkaOf names a return's cluster by its address, because the old source may be running as well.
func kafkaOf(r *status.ReturnStatus) string {
	if len(r.Bootstrap) == 0 {
		return "Kafka"
	}
	return "Kafka at " + r.Bootstrap[0]
}

// justReturned reports whether the mirror's first syncs after a return may still be under way.
func (f Facts) justReturned() bool {
	return f.Return != nil && f.Return.Phase == meta.ReturnDone && f.Now-f.ReturnedAt < firstSyncs
}

// excuseFirstSyncs turns the causes into warnings that only say that evidence is missing just after a return.
func (f Facts) excuseFirstSyncs(causes []status.Cause) {
	for i, c := range causes {
		isUnproven := func(n verdict.Note) bool { return n.Kind == verdict.Unproven && n.Detail == c.Detail }
		if f.justReturned() && slices.ContainsFunc(f.Status.Readiness, isUnproven) {
			causes[i].Level = verdict.Warn
		}
	}
}

// afterReturn amends the situation of a mirror whose source responds, if a return has made it the standby.
func (f Facts) afterReturn(s *status.Situation) {
	r := f.Return
	if r == nil || r.Phase != meta.ReturnDone {
		return
	}
	recent, primary := f.Now-f.ReturnedAt < returnShown, kafkaOf(r)+" is the primary"
	broken := f.count(func(p *status.PartitionStatus) bool { return p.State == meta.MirrorFailed && !p.Kept }) > 0 ||
		slices.ContainsFunc(f.Status.Readiness, func(n verdict.Note) bool { return n.Level == verdict.Fail && n.Kind == "" }) // the others concern the copy
	switch {
	case s.State == status.SituationHealthy && (recent || len(r.Unrecovered) > 0):
		s.State, s.Happening = status.SituationStandbyAgain, primary+", and this cluster is its standby"
		s.Next = "Nothing, if all clients are running there." + when(s.Command != "", " Fix or accept the warnings of the readiness check.")
		if f.count(func(p *status.PartitionStatus) bool { return p.Kept }) > 0 {
			s.Next = "Review the warnings below, because Kafka has deleted topics. " + s.Next
		}
	case recent && !broken:
		s.State, s.Level, s.Happening = status.SituationStandbyAgain, verdict.Warn, primary+", and this standby is catching up"
		s.Next, s.Command = "Clients can use that cluster already. Wait until the standby is complete.", f.command("wait")
		for i := range s.Causes {
			s.Causes[i].Level = verdict.Warn
		}
	case recent: // the heading must not depend on whether the first syncs have found the problem yet
		s.Happening = primary + ", and this standby is not ready for a failover"
		s.Next = "Fix the causes that are listed."
		f.excuseFirstSyncs(s.Causes)
	}
	if recent && f.Status.Loss == nil {
		s.Risk = "This cluster cannot take over again until it has found Kafka's topics."
	}
	problem, next, fix := Stranded(r)
	if problem != "" {
		s.State, s.Level, s.Happening = status.SituationStandbyAgain, verdict.Fail, primary+", but clients have not left this cluster"
		s.Risk, s.Next, s.Command = problem, next, fix
	}
}

// Stranded describes the clients that a finished return has left here, and the remedy. All are empty if there are none.
func Stranded(r *status.ReturnStatus) (problem, next, command string) {
	switch {
	case r.RouteError != "":
		return "The route hook has failed, so some or all clients cannot reach Kafka: " + phrase.Brief(r.RouteError) + ".",
			"Fix the cause, or take a balancer that is lost out of the hook. Then run it again.", "tidemark mirror route " + r.Mirror
	case len(r.Stranded) > 0:
		return "These clients still use this cluster, which rejects their writes: " + phrase.Names(r.Stranded) + ".",
			"Point their broker addresses at Kafka, or restart them there.", ""
	}
	return "", "", ""
}

// ReplayTarget returns the options with which a replay reaches Kafka.
func ReplayTarget(bootstrap []string, secured bool) string {
	return " --bootstrap " + source.ShellWord(strings.Join(bootstrap, ",")) +
		when(secured, " --command-config %s", mirrorconfig.AdminFile)
}

// ReplayCommand makes every replay that is printed. target is empty for this cluster.
func ReplayCommand(selection, target string) string {
	return "tidemark vault replay " + selection + target
}

// replayCommand returns the command that writes the saved tails of a return or a restore to Kafka.
func replayCommand(r *status.ReturnStatus, operation, flags string) string {
	return ReplayCommand(operation+" "+r.Mirror+flags, ReplayTarget(r.Bootstrap, r.Secured))
}

func topicsOf(tails []status.SavedTail) string {
	var topics []string
	for _, t := range tails {
		topics = append(topics, t.Topic)
	}
	return phrase.Names(topics)
}

// AddNotMirroredAgain tells of the returned records that only a lost Kafka and the vault have.
func AddNotMirroredAgain(s *status.Situation, entries []status.SavedTail) {
	if len(entries) == 0 {
		return
	}
	var ids []string
	for _, e := range entries {
		ids = append(ids, e.Entry)
	}
	detail := fmt.Sprintf("the mirror has not copied back all that the last return wrote to %s. Kafka has it, so wait for "+
		"Kafka if you can. Otherwise replay these vault entries after the failover and before clients start, and check "+
		"the groups' offsets: %s", topicsOf(entries), phrase.Names(ids))
	cause := status.Cause{Level: verdict.Fail, Subject: "return", Detail: detail, Fix: ReplayCommand(ids[0]+" --create", "")}
	s.Causes = slices.Insert(s.Causes, 0, cause)
}

// SuggestsResuming reports whether a situation's command resumes a halted return.
func SuggestsResuming(s *status.Situation) bool { return s != nil && s.Suggested == opResume }
