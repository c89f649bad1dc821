package situation

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
)

// fencedReason starts the reason of a partition that a switchover or a return has fenced.
const fencedReason = "CLOSED_FOR_SWITCHOVER"

func isFenced(p *status.PartitionStatus) bool { return strings.HasPrefix(p.Reason, fencedReason) }

// promoted describes a mirror during and after its failover.
func (f Facts) promoted() status.Situation {
	st, source := f.Status, f.oldSource()
	s := status.Situation{State: status.SituationFailedOver, Level: verdict.Warn, Causes: f.causes(true), Primary: f.primary(), OnlyAtSource: f.onlyAtSource()}
	s.Uncounted = f.count(isUncounted)
	for _, t := range f.DeletedTopics {
		s.Uncounted += max(1, len(t.Failovers))
	}
	all, writable := len(st.Partitions), f.count(isWritable)
	switch {
	case all == 0 && len(f.DeletedTopics) == 0:
		s.Happening, s.Risk = "The mirror has ended, and has no partitions", "Nothing is copied."
		s.Next = "If another mirror has its topics now, use that one and delete this one. Otherwise a failback starts it again."
		s.Command, s.Operations = "tidemark mirror list", []string{opFailback, opReturn}
	case all > 0 && f.count(isFenced) == all:
		return status.Situation{State: status.SituationFenced, Level: verdict.Warn, Causes: s.Causes, Happening: "A switchover has fenced this cluster", Risk: "Clients cannot write here.",
			Next: "If the other cluster has taken over, become its mirror.", Command: f.command("failback"), Operations: []string{opFailback}, Suggested: opFailback}
	case st.State == status.StateStopping || st.State == status.StateStopped && writable < all:
		s.State, s.Level = status.SituationFailingOver, verdict.Fail
		s.Happening, s.Risk = fmt.Sprintf("Only %d of %s are writable", writable, phrase.Count(all, "partition")), "Clients cannot write to the others."
		s.Next, s.Command = "Fix the causes that are listed, then repeat the failover.", f.command("failover")
		s.Operations, s.Suggested = []string{opFailover}, opFailover
	case source.Source == "" && !f.isDiverging():
		f.sourceAway(&s, source.SourceError)
	default:
		f.sourceBack(&s, source.Source)
	}
	s.Expired = f.expired()
	s.Risk = sentences(when(s.Expired > 0, "Kafka has deleted up to %s before the standby could save them. They are lost.",
		phrase.Count(s.Expired, "unmirrored record")), s.Risk)
	if all == 0 && len(f.DeletedTopics) > 0 {
		s.Next += " If another mirror has taken its other topics over, use that one instead."
	}
	if r := st.Route; r != nil && r.State == meta.RouteFailed && r.Target != meta.RouteCut {
		s.Level, s.Command, s.Suggested = verdict.Fail, f.command("route"), ""
		s.Next = "The route hook has failed, so some or all clients may not have moved. Fix the cause, " +
			"or take a balancer that is lost out of the hook. Then run it again."
	}
	return s
}

// takeover names the way in which this cluster became the primary.
func (f Facts) takeover() string {
	return cmp.Or(when(f.SwitchedOver, "Switched over"), "Failed over")
}

// oldSource returns the view of a node that reaches the old source, or else that of one that has tried.
func (f Facts) oldSource() (view status.Activity) {
	for _, n := range f.Nodes {
		view.Source, view.SourceError = cmp.Or(view.Source, n.Source), cmp.Or(view.SourceError, n.SourceError)
		view.FenceFault = cmp.Or(view.FenceFault, n.FenceFault)
		if len(n.NeverMirrored) > len(view.NeverMirrored) {
			view.NeverMirrored = n.NeverMirrored
		}
	}
	return view
}

// isFenceIntact reports whether the source has a fence, and no node has seen it fail.
func (f Facts) isFenceIntact() bool { return f.SourceFenced && f.oldSource().FenceFault == "" }

func (f Facts) onlyAtSource() (records int64) {
	for _, p := range f.Status.Partitions {
		if p.OldSource != nil {
			records += max(p.OldSource.Unmirrored-expiredOf(&p), 0)
		}
	}
	return records
}

// expired bounds the unmirrored records that Kafka has deleted before they were saved.
func (f Facts) expired() (records int64) {
	for i := range f.Status.Partitions {
		records += expiredOf(&f.Status.Partitions[i])
	}
	return records
}

func expiredOf(p *status.PartitionStatus) int64 {
	if p.Promotion == nil {
		return 0
	}
	return p.Promotion.Expired
}

// isUnsaved reports whether the old source has unmirrored records that have not been copied to the vault.
func isUnsaved(p *status.PartitionStatus) bool {
	return p.OldSource != nil && p.OldSource.Unmirrored > 0 && (p.Promotion == nil || p.Promotion.SavedTo < p.OldSource.End)
}

// isUncounted reports whether the old source may have records of a promoted partition that no count includes.
func isUncounted(p *status.PartitionStatus) bool { return isPromoted(p) && p.Stale }

// belowStart counts the source's records that lay below the log starts here when the partitions were promoted.
func (f Facts) belowStart() (records int64) {
	for _, p := range f.Status.Partitions {
		if p.Loss != nil {
			records += p.Loss.BelowStart
		}
	}
	return records
}

func (f Facts) primary() *status.Primary {
	out := &status.Primary{Addresses: append([]status.Address{}, f.Addresses...), SilentNodes: f.SilentNodes}
	var producers, consumers []string
	for _, n := range f.Nodes {
		producers, consumers = append(producers, n.Producers...), append(consumers, n.Consumers...)
	}
	distinct := func(list []string) int { return len(slices.Compact(slices.Sorted(slices.Values(list)))) }
	out.Producers, out.Consumers = distinct(producers), distinct(consumers)
	for _, p := range f.Status.Partitions {
		if p.Promotion == nil {
			continue
		}
		if p.Unreported() || p.End < 0 {
			out.Written = -1
			break
		}
		out.Written += max(int64(p.End-p.Promotion.LastMirroredOffset), 0)
	}
	return out
}

// sourceAway describes a complete failover whose source is down, or has not been checked yet.
func (f Facts) sourceAway(s *status.Situation, why string) {
	s.Happening, s.Operations = f.takeover()+": "+counted(len(f.Status.Partitions), "partition", "is", "are")+" writable here", []string{opReturn}
	if len(f.Status.Partitions) == 0 {
		s.Happening = f.takeover() + ", and none of the mirrored topics is left"
	}
	if why == "" {
		s.Operations = append(s.Operations, opRollback, opFailback, opFence)
	}
	if l := f.Status.Loss; s.OnlyAtSource > 0 && f.isTruncated() {
		s.Risk = "The truncation has moved Kafka's unmirrored records to the vault. A return can deliver them."
	} else if s.OnlyAtSource > 0 {
		s.Risk = sentences(
			fmt.Sprintf("The old source had up to %s not here, and is unavailable again.",
				counted(s.OnlyAtSource, "record", "that is", "that are")),
			f.uncountedRisk(func(p *status.PartitionStatus) bool { return isUncounted(p) && p.OldSource == nil }),
			f.deletedRisk(),
			when(f.count(hasSplitBrain) > 0, "It has accepted writes since the failover, and may still do so."))
	} else if f.SwitchedOver {
		s.Risk = "The switchover has copied every record of these partitions. Writes since then exist only here."
	} else if l != nil {
		s.Risk = sentences(f.missingSince(l.SeenAt),
			when(l.Records > 0, "The mirror had also seen about %s there that are not here. The total is unknown.",
				phrase.Count(l.Records, "record")),
			when(l.Unknown > 0, "The loss is not known for %s.", phrase.Count(l.Unknown, "partition")),
			when(l.Unchecked > 0, "%s may hold deleted keys or aborted records.", phrase.Count(l.Unchecked, "partition")))
	}
	if mayHaveTail := !f.SwitchedOver || s.OnlyAtSource > 0; mayHaveTail && f.Truncation != nil {
		s.WaysBack = f.waysBack()
	}
	s.Risk = cmp.Or(s.Risk, "Anything that was not mirrored is only at the source.")
	s.Next, s.Command = "Point the clients at this cluster, and check who has arrived.", f.command("clients")
	if r := f.Status.Route; r != nil && r.State == meta.RouteDone && r.Target == meta.RouteStandby {
		s.Next = status.NextAfterRoute
	}
	if s.Primary.Producers+s.Primary.Consumers > 0 {
		s.Next = "Nothing for now, if all clients have arrived. Keep the mirror: it watches the source, and a return needs it. " +
			"If it is lost, preview a return to a new Kafka with `" +
			f.adminCommand("return", "--to", "HOST:PORT", "--dry-run") + "`."
	}
}

// missingSince says from when on writes may be missing. oldest is the last contact of the stalest partition. If the
// source was partly down, the partitions that were complete at the failover are dated apart.
func (f Facts) missingSince(oldest types.Millis) string {
	if oldest <= 0 {
		return ""
	}
	var newest types.Millis
	for i := range f.Status.Partitions {
		newest = max(newest, lastContact(&f.Status.Partitions[i]))
	}
	isStale := func(p *status.PartitionStatus) bool {
		return lastContact(p) > 0 && newest-lastContact(p) > contactFresh
	}
	complete, completeAt := 0, newest
	for i := range f.Status.Partitions {
		if p := &f.Status.Partitions[i]; lastContact(p) > 0 && !isStale(p) && p.Loss.Known && p.Loss.Records+p.Loss.Damaged == 0 {
			complete++
			completeAt = min(completeAt, lastContact(p))
		}
	}
	text := fmt.Sprintf("Anything that the source accepted after %s may be missing", status.UTC(oldest))
	if complete == 0 || f.count(isStale) == 0 {
		return text + "."
	}
	return fmt.Sprintf("%s in %s. The other %s all that it had committed by %s.", text,
		phrase.Count(len(f.Status.Partitions)-complete, "partition"), counted(complete, "partition", "has", "have"), status.UTC(completeAt))
}

// sourceBack describes a complete failover whose source responds. kind is empty if it no longer does.
func (f Facts) sourceBack(s *status.Situation, kind string) {
	name := cmp.Or(when(kind == status.SourceKafka, "Kafka"), "the old source")
	records := counted(s.OnlyAtSource, "record", "exists", "exist")
	s.State, s.Happening = status.SituationSourceBack, f.takeover()+", and "+name+" is available"
	uncounted := sentences(status.NeverMirroredText(f.oldSource().NeverMirrored), f.uncountedRisk(isUncounted), f.deletedRisk())
	s.Risk = sentences(when(uncounted == "", "No record exists only there."), "Writes since the failover exist only here.")
	if n := f.belowStart(); n > 0 {
		s.Risk = fmt.Sprintf("Up to %s only there. Writes since the failover exist only here.", counted(n, "older record", "exists", "exist"))
	}
	if s.OnlyAtSource > 0 {
		s.Happening = fmt.Sprintf("%s: up to %s only at %s", f.takeover(), records, name) +
			when(s.Uncounted > 0, ", not counting %s", phrase.Count(s.Uncounted, "partition"))
		s.Risk = "Applications here do not see those records, and retention there will delete them. Writes since the failover exist only here."
		if f.count(isUnsaved) == 0 {
			s.Risk = "Applications here do not see those records, which have been copied to the vault. " +
				"Writes since the failover exist only here."
		}
	}
	s.Risk = sentences(uncounted, s.Risk, f.endedSplitBrain())
	if kind == status.SourceKafka {
		s.Next, s.Command = "Preview the return to Kafka, which saves any records that only Kafka has. "+
			"To move to another Kafka instead, add --to HOST:PORT.", f.adminCommand("return", "--dry-run")
		s.Next += when(f.Secured, " --admin-config names the client properties of a Kafka user who may write.")
		s.Operations, s.Suggested = []string{opReturn, opRollback}, opReturn
		if !f.isFenceIntact() {
			s.Operations = append(s.Operations, opFence)
		}
	} else {
		back := f.Status.Mirror + "-back"
		s.Next, s.Operations = "On the old source, create a mirror of this cluster and fail back. Records that only it has move to its vault.", []string{opRollback}
		s.Command = fmt.Sprintf("tidemark mirror create %s --source %s --no-start && tidemark mirror failback %s", back, f.bootstrap(), back)
	}
	following := f.count(func(p *status.PartitionStatus) bool { return p.OldSource != nil && p.OldSource.Mirror })
	seen := f.count(func(p *status.PartitionStatus) bool { return p.OldSource != nil })
	switch outages := f.outages(); {
	case f.isDiverging():
		s.State, s.Level = status.SituationSplitBrain, verdict.Fail
		s.Happening = fmt.Sprintf("Split brain: %s has accepted writes to %s since the failover", name,
			phrase.Count(f.count(hasSplitBrain), "partition"))
		s.Risk = sentences(fmt.Sprintf("Up to %s only there, and the logs diverge further with each write.", records),
			f.uncountedRisk(isUncounted), f.deletedRisk())
		if kind == status.SourceKafka {
			s.Next, s.Command, s.Suggested = "Stop the producers that still use Kafka, or block their access to it. "+
				fmt.Sprintf("This ends %s after the last write. ", span(status.SplitBrainQuiet))+
				"You can fence Kafka instead.",
				f.adminCommand("fence"), opFence
		} else {
			s.Next = "Stop the producers that still use the old source. " + s.Next
		}
	case len(outages) > 0:
		f.oldSourceDegraded(s, name, outages, uncounted)
	case following > 0 && following == seen: // the others are not at the old source any more
		s.State, s.Level, s.Happening = status.SituationFailedOver, verdict.Pass, "This cluster is the primary, and the old source mirrors it"
		s.Risk, s.Next, s.Command, s.Operations = "The old source's own mirror reports its lag.", "Nothing. To move back, run a switchover on the old source.", "", nil
		if f.count(isUncounted) > 0 {
			s.Level, s.Risk = verdict.Warn, sentences(f.uncountedRisk(isUncounted), s.Risk)
		}
	}
}

// oldSourceDegraded amends the situation after a failover, if the old source responds but is partly down.
func (f Facts) oldSourceDegraded(s *status.Situation, name string, outages []status.Outage, uncounted string) {
	s.Outages = outages
	s.Happening = f.takeover() + ", and " + name + " is partly down: " + f.outagesText(outages)
	if s.OnlyAtSource > 0 { // the heading no longer has that number
		s.Risk = sentences("Up to "+counted(s.OnlyAtSource, "record", "exists", "exist")+" only there.",
			uncounted, "Writes since the failover exist only here.", f.endedSplitBrain())
	}
	s.Next = "Keep all clients on this cluster, and repair " + name + ". Then: " + s.Next
	s.Causes = append(s.Causes, f.outageCauses(outages, verdict.Warn)...)
}

// deletedRisk names the topics whose records at the old source nothing counts, or returns "".
func (f Facts) deletedRisk() string {
	return when(len(f.DeletedTopics) > 0,
		"These topics have been deleted or recreated here, so their records at the old source are not counted: %s.",
		phrase.Names(planrecord.DeletedNames(f.DeletedTopics)))
}

// uncountedRisk warns of the partitions that match, or returns "" if there are none.
func (f Facts) uncountedRisk(match func(*status.PartitionStatus) bool) string {
	var partitions []status.PartitionStatus
	for i := range f.Status.Partitions {
		if p := &f.Status.Partitions[i]; match(p) {
			partitions = append(partitions, *p)
		}
	}
	if len(partitions) == 0 {
		return ""
	}
	text := "The " + counted(len(partitions), "partition", "that is", "that are") +
		" not counted there yet may have records that are not here"
	if sum := status.SumLoss(partitions); sum != nil && sum.Unknown == 0 && sum.Records == 0 && sum.SeenAt > 0 {
		text += ", written after " + status.UTC(sum.SeenAt)
	}
	return text + "."
}

// bootstrap returns an address of this cluster for use in a command.
func (f Facts) bootstrap() string {
	if len(f.Addresses) == 0 {
		return "HOST:PORT"
	}
	return f.Addresses[0].Bootstrap
}
