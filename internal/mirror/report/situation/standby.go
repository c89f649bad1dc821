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
	down, outages := f.isSourceDown(active), f.outages()
	responds, cutOff, _ := f.contact()
	switch {
	case st.State == status.StateCreated:
		return status.Situation{State: status.SituationNotStarted, Level: verdict.Warn, Happening: "The mirror has not been started", Risk: "Nothing is copied.",
			Next: "Start it. If its topics already exist here, fail back instead.", Command: f.command("start"), Operations: []string{opFailback}}
	case st.State == status.StatePaused:
		s.State, s.Level, s.Happening = status.SituationPaused, verdict.Warn, "Mirroring is paused"
		s.Next, s.Command, s.Operations = "Resume it.", f.command("resume"), []string{opDrill, opFailover}
		s.Risk = sentences("The lag is unknown, because a paused mirror does not read its source.", s.Risk)
		s.Causes = f.causes(true)
	case len(st.Partitions) == 0 && st.State != status.StateRunning && !f.justReturned():
		s.State, s.Happening, s.Operations = status.SituationConnecting, "The source has not been reached yet", nil
		if s.Next = "Fix the cause that is listed. The mirror keeps retrying."; st.Reason == "" {
			s.Level, s.Next = verdict.Warn, "Wait for the first copy."
			s.Command = f.command("wait")
		}
		s.Causes = f.sourceCause()
	case down && f.SourceRejects:
		s.State, s.Happening = status.SituationNotReady, "The source is running, but the mirror cannot authenticate with it"
		s.Next = "Correct the credentials or certificates. Do not fail over for this: applications may still write to the source."
		s.Command, s.Operations = f.command("alter", "--source-config", "FILE"), []string{opDrill, opFailover}
		s.Causes = append(f.sourceCause(), f.causes(true)...)
	case responds && len(cutOff) > 0:
		f.nodesCutOff(&s, cutOff)
	case down:
		f.sourceDown(&s)
	case st.Switchover != nil && st.Switchover.State == meta.SwitchWorking:
		s.State, s.Level, s.Happening = status.SituationSwitchingOver, verdict.Warn, "A switchover is in progress"
		s.Risk, s.Next, s.Operations = "Writes wait until everything is copied. Nothing is lost.", "Wait for it to finish.", nil
		s.Causes = f.causes(false)
	case len(outages) > 0:
		f.sourceDegraded(&s, outages)
	default:
		f.mirroring(&s, active)
	}
	if n := f.count(isPromoted); n > 0 {
		s.Causes = append(s.Causes, status.Cause{Level: verdict.Warn, Subject: phrase.Count(n, "partition"), Partitions: n, Detail: "failed over by topic, and no longer mirrored"})
		s.Operations, s.OnlyAtSource = append(s.Operations, opReturn, opRollback, opFence), f.onlyAtSource()
		s.Uncounted = f.count(isUncounted)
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

// isSourceDown reports whether the source as a whole is out of reach. active counts the partitions that follow it.
func (f Facts) isSourceDown(active int) bool {
	st := f.Status
	outdated := f.justReturned() && types.Millis(st.FailingMs) > f.Now-f.ReturnedAt
	if st.FailingMs > 0 && !outdated {
		return true
	}
	responds, cutOff, _ := f.contact()
	if len(cutOff) > 0 && !responds && f.count(f.isInContact) == 0 {
		return true
	}
	isOnlyPartly := responds && len(f.outages()) > 0
	return active > 0 && f.count(isUnreachable) == active && !isOnlyPartly
}

// downSince returns the earliest time from which anything shows that the source is down.
func (f Facts) downSince() types.Millis {
	st := f.Status
	since := f.Now - types.Millis(st.FailingMs)
	_, cutOff, lostAt := f.contact()
	switch {
	case len(cutOff) > 0:
		return min(since, lostAt)
	case st.FailingMs == 0 && st.Loss != nil && st.Loss.SeenAt > 0: // the fetchers notice before the metadata sync does
		return st.Loss.SeenAt
	}
	return since
}

func (f Facts) sourceDown(s *status.Situation) {
	since := f.downSince()
	s.State, s.Happening = status.SituationSourceDown, "The source is unavailable"
	if f.Now-since >= 1000 {
		s.Happening = "The source has been unavailable for " + span(f.Now-since)
	}
	active := f.count(func(p *status.PartitionStatus) bool { return p.Promotion == nil && !p.Kept })
	s.Outages = []status.Outage{{Kind: status.OutageUnreachable, Since: since, Partitions: active}}
	s.Next = "If it is lost, fail over. If only the link to it has failed, its clients keep writing there: " +
		"wait, or stop them before you fail over. Mirroring resumes when it is back."
	s.Risk = sentences(s.Risk, exactlyOnceRisk(status.GroupsOn(f.Status.TransactionalGroups, nil)))
	s.Command, s.Operations, s.Suggested = f.command("failover"), []string{opFailover, opDrill}, opFailover
	s.Causes = f.sourceCause()
	if len(s.Causes) == 0 { // no request has timed out yet
		s.Causes = []status.Cause{{Level: verdict.Fail, Subject: "source",
			Detail: "no broker responds, so either the source or the link to it is down"}}
	}
	s.Causes = append(s.Causes, f.causes(true)...)
}

// nodesCutOff describes a source that responds to some of this cluster's nodes only.
func (f Facts) nodesCutOff(s *status.Situation, nodes []types.BrokerID) {
	s.State = status.SituationNotReady
	s.Happening = "The source is running, but " + brokersText(nodes) + " of this cluster cannot reach it"
	s.Next = "Repair the network from there to the source. Do not fail over for this: applications may still write to the source."
	s.Causes = f.causes(false)
}

// mirroring describes a mirror whose source responds.
func (f Facts) mirroring(s *status.Situation, active int) {
	s.Causes, s.FailoverPrice = f.causes(false), f.failoverPrice()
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
		s.Next = "Fix the causes that are listed. A failover is still possible in an emergency."
	case lagging:
		s.State, s.Happening = status.SituationLagging, "Mirroring is "+span(types.Millis(f.Status.Loss.Ms))+" behind the source"
		if f.Status.Loss.Ms == status.UnknownMs {
			s.Happening = "Mirroring is " + phrase.Count(f.Status.Loss.Records, "record") + " behind the source"
		}
		s.Next, s.Command = "Watch the lag. If it does not shrink, check the network, the source's quotas and the mirror's throttle.", f.command("status", "--watch")
	default:
		s.State, s.Level, s.Happening = status.SituationHealthy, verdict.Pass, "Ready for a failover: mirroring "+phrase.Count(active, "partition")
		if s.Next = "Nothing. A drill rehearses the failover."; warnings > 0 {
			s.Next = fmt.Sprintf("Nothing urgent. Fix or accept %s of the readiness check.", phrase.Count(warnings, "warning"))
			s.Command = f.command("check")
		}
		f.leftBehind(s, active)
	}
	f.afterReturn(s)
}

// leftBehind keeps a healthy mirror from being called ready while it does not copy all that applications may need.
func (f Facts) leftBehind(s *status.Situation, active int) {
	var details, ids []string
	for _, n := range f.Status.LeftBehind {
		isBeingCreated := n.Area == verdict.Topics && n.Kind == verdict.Missing // a failure would be a cause
		if !n.Accepted && !isBeingCreated {
			details, ids = append(details, n.Detail), append(ids, n.ID)
		}
	}
	if len(details) == 0 {
		return
	}
	s.Level = verdict.Warn
	s.Happening = "Mirroring " + phrase.Count(active, "partition") + ", but a failover would leave a part of the source behind"
	s.Risk = sentences(s.Risk, "LEFT_BEHIND: "+strings.Join(details, "; ")+".")
	s.Next = "Mirror that too. If no application needs it, add " + strings.Join(slices.Compact(ids), ",") + " to mirror.check.accept."
	s.Command = f.command("check")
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
