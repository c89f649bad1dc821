package mirror

import (
	"fmt"
	"strings"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

// isLasting reports whether a reason is written into the record as FAILED. The
// others pass by themselves and would only cost transactions: with the source
// away, every partition has one.
func (r Reason) isLasting() bool {
	switch r {
	case TopicIDMismatch, OtherCluster, SourceRewritten, SourceEpochRegressed, SourceInconsistent, SourceGap, SourceTopicGone, UnrelatedLogs,
		AheadOfSource, PlanRequired, MirrorLoop, VaultFull, TimelineUnknown, MetadataWentBack, SourceTooOld:
		return true
	}
	return false
}

func (p *Partition) fail(r Reason, detail string, out *Effects) {
	p.failWith(trouble{reason: r, detail: detail}, out)
}

// failWith ends the session, tells, writes FAILED if the reason lasts and isn't
// written yet, and tries again later by itself.
func (p *Partition) failWith(t trouble, out *Effects) {
	t = p.asRecreated(t)
	p.noteSessionEnd(t.reason)
	p.endSession(out)
	changed := t != p.trouble
	p.trouble = t
	if t.reason == SourceEpochRegressed && p.regressed < regressedInsists {
		// Metadata of a broker that lags may show it once.
		p.backOff(out)
		return
	}
	if !t.reason.isLasting() || wasDeleted(p.rec.Mirror) && t.reason != SourceTopicGone && t.reason != TopicIDMismatch {
		if changed && t.reason != SourceLeaderMoved {
			out.add(Tell{Code: SourceGone, Reason: t.reason, Detail: t.detail})
		}
		p.backOff(out)
		return
	}
	text := t.text()
	stored := p.rec.Mirror.State == meta.MirrorFailed && p.rec.Mirror.Reason == text
	needsDate := t.reason == SourceTopicGone && (!stored || p.rec.Mirror.KeptSince == 0)
	if stored && !needsDate {
		p.backOff(out)
		return
	}
	if !stored {
		out.add(Tell{Code: Failed, Reason: t.reason, Detail: t.detail, From: t.from, To: t.to})
	}
	rec := failed(p.rec, text, p.facts)
	if needsDate {
		rec.Mirror.KeptSince = p.failedAt
	}
	p.propose(ForFailure, rec, out)
}

// regressedInsists is how many looks in a row must show a lower leader epoch
// before it counts as what the source insists on (R26).
const regressedInsists = 3

// text is the reason as the record keeps it.
func (t trouble) text() string {
	if t.detail == "" {
		return string(t.reason)
	}
	return fmt.Sprintf("%s: %s", t.reason, t.detail)
}

// ReasonOf takes the reason out of a record's text.
func ReasonOf(text string) (Reason, string) {
	r, detail, _ := strings.Cut(text, ": ")
	return Reason(r), detail
}

// backOff waits before the next try.
func (p *Partition) backOff(out *Effects) {
	p.attempt++
	out.add(Backoff{Ticket: p.ask(backingOff), Attempt: p.attempt, Reason: p.trouble.reason})
}

func (p *Partition) sourceFailed(now types.Millis, ev SourceFailed, out *Effects) {
	p.failedAt = now
	p.failWith(trouble{reason: ev.Reason, detail: ev.Detail}, out)
}

// logFailed: nothing after the failed effect was done. R1 is repeatable, so the
// next try begins at the beginning.
func (p *Partition) logFailed(ev LogFailed, out *Effects) {
	p.failWith(trouble{reason: ev.Reason, detail: ev.Detail}, out)
}
