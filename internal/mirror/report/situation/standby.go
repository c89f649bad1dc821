package situation

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
)

// standby describes a mirror that has not failed over as a whole.
func (f Facts) standby() status.Situation {
	st := f.Status
	s := status.Situation{Level: verdict.Fail, Risk: f.failoverRisk(), Operations: []string{opDrill, opVerify, opFailover, opSwitchover}}
	active := f.count(func(p *status.PartitionStatus) bool { return p.Promotion == nil && !p.Kept })
	outdated := f.justReturned() && types.Millis(st.FailingMs) > f.Now-f.ReturnedAt
	switch down := st.FailingMs > 0 && !outdated || active > 0 && f.count(isUnreachable) == active; {
	case st.State == status.StateCreated:
		return status.Situation{State: status.SituationNotStarted, Level: verdict.Warn, Happening: "The mirror has not been started", Risk: "Nothing is copied.",
			Next: "Start it. If its topics already exist here, fail back instead.", Command: f.command("start"), Operations: []string{opFailback}}
	case st.State == status.StatePaused:
		s.State, s.Level, s.Happening = status.SituationPaused, verdict.Warn, "Mirroring is paused"
		s.Next, s.Command, s.Operations = "Resume it.", f.command("resume"), []string{opDrill, opFailover}
		s.Causes = f.causes(true)
	case len(st.Partitions) == 0 && st.State != status.StateRunning && !f.justReturned():
		s.State, s.Happening, s.Operations = status.SituationConnecting, "The source has not been reached yet", nil
		if s.Next = "Fix the cause below. The mirror keeps retrying."; st.Reason == "" {
			s.Level, s.Next = verdict.Warn, "Wait for the first copy."
			s.Command = f.command("wait")
		}
		s.Causes = f.sourceCause()
	case down && f.SourceRejects:
		s.State, s.Happening = status.SituationNotReady, "The source is running, but the mirror cannot authenticate with it"
		s.Next = "Correct the credentials or certificates. Do not fail over for this: applications may still write to the source."
		s.Command, s.Operations = f.command("alter", "--source-config", "FILE"), []string{opDrill, opFailover}
		s.Causes = append(f.sourceCause(), f.causes(true)...)
	case down:
		f.sourceDown(&s)
	case st.Switchover != nil && st.Switchover.State == meta.SwitchWorking:
		s.State, s.Level, s.Happening = status.SituationSwitchingOver, verdict.Warn, "A switchover is in progress"
		s.Risk, s.Next, s.Operations = "Writes wait until everything is copied. Nothing is lost.", "Wait for it to finish.", nil
		s.Causes = f.causes(false)
	default:
		f.mirroring(&s, active)
	}
	if n := f.count(isPromoted); n > 0 {
		s.Causes = append(s.Causes, status.Cause{Level: verdict.Warn, Subject: phrase.Count(n, "partition"), Partitions: n, Detail: "failed over by topic, and no longer mirrored"})
		s.Operations, s.OnlyAtSource = append(s.Operations, opReturn, opRollback, opFence), f.onlyAtSource()
	}
	return s
}

func isUnreachable(p *status.PartitionStatus) bool {
	reason, _ := core.ReasonOf(p.Reason)
	return reason == core.SourceUnreachable
}

// failoverRisk says what a failover now would lose.
func (f Facts) failoverRisk() string {
	if f.Status.Loss == nil {
		return "No partition is mirrored, so a failover would have no data."
	}
	return f.Status.Loss.Statement
}

func (f Facts) sourceDown(s *status.Situation) {
	st := f.Status
	since := types.Millis(st.FailingMs)
	if l := st.Loss; since == 0 && l != nil && l.SeenAt > 0 { // the fetchers notice before the metadata sync does
		since = f.Now - l.SeenAt
	}
	s.State, s.Happening = status.SituationSourceDown, "The source is unavailable"
	if since >= 1000 {
		s.Happening = "The source has been unavailable for " + span(since)
	}
	s.Next, s.Command = "If it is lost, fail over. Otherwise mirroring resumes when it is back.", f.command("failover")
	if groups := status.GroupsOn(st.TransactionalGroups, nil); len(groups) > 0 {
		s.Risk += " Only a consistent failover keeps these groups exactly-once: " + phrase.Names(groups) + "."
		s.Command += " --consistent"
	}
	s.Operations, s.Suggested = []string{opFailover, opDrill}, opFailover
	s.Causes = append(f.sourceCause(), f.causes(true)...)
}

// mirroring describes a mirror whose source responds.
func (f Facts) mirroring(s *status.Situation, active int) {
	s.Causes = f.causes(false)
	failing := slices.DeleteFunc(slices.Clone(s.Causes), func(c status.Cause) bool { return c.Level != verdict.Fail })
	lagging := slices.ContainsFunc(f.Status.Readiness, func(n verdict.Note) bool { return n.Kind == verdict.Lagging && n.Level == verdict.Fail })
	warnings := 0
	for _, n := range f.Status.Readiness {
		if n.Level == verdict.Warn {
			warnings++
		}
	}
	switch {
	case len(failing) > 0:
		s.State, s.Happening = status.SituationNotReady, "Not ready for a failover: "+phrase.Count(len(failing), "problem")
		s.Next = "Fix the causes below. A failover is still possible in an emergency."
	case lagging:
		s.State, s.Happening = status.SituationLagging, "Mirroring is "+span(types.Millis(f.Status.Loss.Ms))+" behind the source"
		if f.Status.Loss.Ms == status.UnknownMs {
			s.Happening = "Mirroring is " + phrase.Count(f.Status.Loss.Records, "record") + " behind the source"
		}
		s.Next, s.Command = "Watch the lag. If it does not shrink, check the network, the source's quotas and the mirror's throttle.", f.command("status", "--watch")
	default:
		s.State, s.Level, s.Happening = status.SituationHealthy, verdict.Pass, "Ready for a failover: mirroring "+phrase.Count(active, "partition")
		if s.Next = "Nothing. A drill rehearses the failover."; warnings > 0 {
			s.Next, s.Command = fmt.Sprintf("Nothing urgent. Review %s of the readiness check.", phrase.Count(warnings, "warning")), f.command("check")
		}
	}
	f.afterReturn(s)
}

// sourceCause states once why the source cannot be used.
func (f Facts) sourceCause() []status.Cause {
	st := f.Status
	c := status.Cause{Level: verdict.Fail, Subject: "source", Detail: st.Reason, Fix: st.WayOut, Partitions: f.count(isUnreachable)}
	if i := slices.IndexFunc(st.Partitions, func(p status.PartitionStatus) bool { return isUnreachable(&p) }); i >= 0 {
		c.Subject = phrase.Count(c.Partitions, "partition")
		if st.FailingMs == 0 {
			c.Detail = st.Partitions[i].Reason
		} else if !strings.HasPrefix(c.Detail, string(core.SourceUnreachable)) {
			c.Detail = string(core.SourceUnreachable) + ": " + c.Detail
		}
	}
	if c.Detail = phrase.Brief(c.Detail); c.Detail == "" {
		return nil
	}
	return []status.Cause{c}
}

// span writes a duration in whole seconds or more.
func span(d types.Millis) string {
	return cmp.Or(when(d < 10_000, "%d s", max(d, 0)/1000), phrase.Span(d))
}
