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
	"tidemark/internal/mirror/status"
)

// causesMax bounds the causes that partitions contribute.
const causesMax = 8

// causes lists each problem once. sourceAway leaves out what only follows from not hearing from the source.
func (f Facts) causes(sourceAway bool) []status.Cause {
	st := f.Status
	list := f.partitionCauses(sourceAway)
	list = append(list, f.noteCauses(sourceAway, len(list) > 0)...)
	add := func(level verdict.Level, subject, detail string) {
		if detail != "" {
			list = append(list, status.Cause{Level: level, Subject: subject, Detail: detail})
		}
	}
	if len(list) == 0 && (!sourceAway || st.State == status.StateStopping) {
		add(verdict.Fail, "mirror", phrase.Brief(st.Reason))
	}
	if f.SourceFenced {
		add(verdict.Fail, "fence", f.oldSource().FenceFault)
	}
	if st.Switchover != nil {
		add(verdict.Warn, "switchover", st.Switchover.Message)
	}
	if st.Route != nil && st.Route.State == meta.RouteFailed {
		add(verdict.Fail, "routing", st.Route.Message)
	}
	return list
}

// partitionCauses groups the partitions by their reason codes.
func (f Facts) partitionCauses(sourceAway bool) []status.Cause {
	var list []status.Cause
	unproven := slices.ContainsFunc(f.Status.Readiness, func(n verdict.Note) bool {
		return n.Area == verdict.Data && n.Level == verdict.Fail && n.Kind != verdict.Lagging
	})
	index, isDiverging := map[core.Reason]int{}, f.isDiverging()
	for i := range f.Status.Partitions {
		p := &f.Status.Partitions[i]
		text := cmp.Or(p.NotWritable, p.Reason)
		code, _ := core.ReasonOf(text)
		if text == "" || sourceAway && code == core.SourceUnreachable || p.SplitBrain != nil && !isDiverging {
			continue
		}
		at, seen := index[code]
		if !seen {
			at, index[code] = min(len(list), causesMax), min(len(list), causesMax)
			if len(list) <= causesMax { // the last one also counts the remaining kinds
				list = append(list, status.Cause{Level: verdict.Warn, Subject: fmt.Sprintf("%s-%d", p.Topic, p.Partition), Detail: phrase.Brief(text), Fix: f.wayOut(p, code)})
			}
		}
		c := &list[at]
		c.Partitions++
		isMoving := code == core.SourceLeaderMoved && !unproven || isLeaderChange(code) && f.isInContact(p)
		routine := p.Kept || p.Changing || code == core.SourceThrottled || isMoving
		if !routine {
			c.Level = verdict.Fail
		}
		if !routine && code == core.SourceLeaderMoved {
			c.Fix = "if this lasts, check that each broker's advertised address leads to that broker"
		}
	}
	for i := range list {
		if c := &list[i]; c.Partitions > 1 {
			c.Subject = fmt.Sprintf("%d partitions, such as %s", c.Partitions, c.Subject)
		}
	}
	return list
}

// isLeaderChange reports whether a partition can have this reason for a moment when a broker of the source is restarted.
func isLeaderChange(code core.Reason) bool {
	return code == core.SourceLeaderMoved || code == core.SourceUnreachable
}

// wayOut completes the commands in the advice for a reason, so that they run as printed.
func (f Facts) wayOut(p *status.PartitionStatus, code core.Reason) string {
	if p.Changing || code == core.SourceTopicGone && !p.Kept { // in the latter case, a note explains the source's loss
		return ""
	}
	if code == core.SourceAuth && f.isServedElsewhere() {
		return "the source still serves other partitions to this mirror. If one broker rejects the connection, repair that broker's " +
			"users or certificate. Otherwise grant the missing ACL, or give the mirror new credentials with `" +
			f.command("alter", "--source-config", "FILE") + "`"
	}
	return strings.NewReplacer("topic delete T", "topic delete "+p.Topic, "NAME", f.Status.Mirror, "--topic T", "--topic="+p.Topic).Replace(code.WayOut())
}

// isServedElsewhere reports whether the source is responding for a partition that has no fault.
func (f Facts) isServedElsewhere() bool {
	return slices.ContainsFunc(f.Status.Partitions, func(p status.PartitionStatus) bool { return p.Reason == "" && f.isInContact(&p) })
}

// noteCauses turns the readiness items that fail, or that limit the copy or its replication, into causes.
func (f Facts) noteCauses(sourceAway, partitionsExplain bool) (list []status.Cause) {
	stopped := f.Status.State == status.StateStopped
	explained := partitionsExplain || stopped && f.onlyAtSource() > 0
	for _, n := range f.Status.Readiness {
		switch {
		case n.Level == verdict.Pass, n.Level == verdict.Warn && n.Kind == "" && n.Area != verdict.Replication:
		case n.Area == verdict.Routing && f.Status.Route != nil && f.Status.Route.State == meta.RouteFailed: // a cause of its own
		case n.Kind == verdict.Lagging, n.Summary && explained:
		case sourceAway && (n.Kind == verdict.Unproven || n.Kind == verdict.Hidden), stopped && n.Area == verdict.Permissions:
		default:
			if n.Fix == f.command("status") { // that is what shows the causes
				n.Fix += " -o wide"
			}
			if at := slices.IndexFunc(list, func(c status.Cause) bool { return c.Detail == n.Detail }); at >= 0 {
				list[at].Subject += ", " + string(n.Area)
			} else {
				list = append(list, status.Cause{Level: n.Level, Subject: string(n.Area), Detail: n.Detail, Fix: n.Fix})
			}
		}
	}
	return list
}
