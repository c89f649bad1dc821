package mirror

import (
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

// Status is what mirror status shows of one partition.
type Status struct {
	// State is one of meta's Mirror… constants; empty before the first record.
	State string
	// Reason and Detail say why it isn't moving; empty if it is.
	Reason Reason
	Detail string
	// Phase says what it is doing right now, for people.
	Phase string
	// Facts are the source's as last seen.
	Facts Facts
	Lag   LagNow
	// Held is the latest end before that of Facts which the log had reached.
	Held DatedEnd
	// Quiet is set while neither a Tick nor an unchanged Refreshed would have any effect.
	Quiet bool
	// Waiting is set while the machine ignores every Tick and Refreshed: it is idle, or waits for another event.
	Waiting bool
	// AwaitsMetadata is set while nothing is copied until a metadata write has ended.
	AwaitsMetadata bool
}

// Status gives the present status.
func (p *Partition) Status(now types.Millis, own *Own) Status {
	s := Status{Reason: p.trouble.reason, Detail: p.trouble.detail, Phase: phaseNames[p.phase], Facts: p.facts, Lag: p.lag.now(now, own.LogEnd)}
	s.Held = p.lag.held
	if p.rec == nil || p.rec.Mirror == nil {
		return s
	}
	s.State = p.rec.Mirror.State
	s.Quiet = p.phase == fetching && s.Reason == "" && s.Lag.Records == 0 && (!p.hasUnsavedFacts() || p.onlyFenceIsUnsaved()) && !p.policy.Compacted
	s.Waiting = p.phase == idle || p.phase == lookingUp || p.phase == proposing || p.phase == backingOff
	s.AwaitsMetadata = p.phase == proposing
	if p.phase == proposing && p.proposed == ForRaise {
		s.State = meta.MirrorEpochFencing // the moment of R21
	}
	if s.Reason == "" && p.rec.Mirror.Reason != "" {
		s.Reason, s.Detail = ReasonOf(p.rec.Mirror.Reason)
	}
	if s.Reason == "" && p.isThrottled(now, own) {
		s.Reason, s.Detail = SourceThrottled, throttledDetail
	}
	return s
}

// IsCopying reports whether the source's leader in an epoch has confirmed the log's history, and
// is being fetched from.
func (p *Partition) IsCopying(sourceEpoch types.LeaderEpoch) bool {
	s, following := p.follower.Session()
	steady := p.phase == fetching || p.phase == vouching || p.phase == proposing && p.proposed != ForRealign
	return following && s.LeaderEpoch == sourceEpoch && p.follower.HasAccepted() && steady
}
