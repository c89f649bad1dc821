package copier

import (
	"errors"

	core "tidemark/internal/core/mirror"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/status"
	"tidemark/internal/protocol/source"
)

// dispatch starts what an effect asks for outside the shard. seq orders the
// steps of the copier: the dispatches of two steps may overtake each other.
func (c *Copier) dispatch(e core.Effect, seq uint64) {
	r := c.set
	switch e := e.(type) {
	case core.LookUp:
		r.looks.ask(c, e.Ticket)
	case core.Fetch:
		r.fetch(c, e, seq)
	case core.StopFetching:
		r.stopFetching(c, seq)
	case core.AskVouch:
		r.link.Spawn(func() { r.vouch(c, e) })
	case core.Probe:
		r.probes.run(c.probeQueue(), r.link.Spawn, func() { r.probe(c, e) })
	case proposal:
		c.submit(e)
	case core.Backoff:
		r.backOff(c, e)
	case core.Tell:
		c.tell(e)
	}
}

// tell passes on what the machine tells the operator. A cut's own event, with the
// vault's id, comes from where it was made.
func (c *Copier) tell(e core.Tell) {
	switch e.Code {
	case core.EpochFencing:
		c.link.Metrics.Mirror.EpochRaises.WithLabelValues(c.link.Name).Inc()
	case core.Failed:
		c.link.Metrics.Mirror.Failures.WithLabelValues(c.link.Name, string(e.Reason)).Inc()
	}
	text := c.tp.String() + ": " + string(e.Code)
	if e.Reason != "" {
		text += " (" + string(e.Reason) + ")"
	}
	if e.Detail != "" {
		text += ": " + e.Detail
	}
	c.link.Emit(status.Event{
		At: c.now(), Mirror: c.link.Name, Kind: string(e.Code), Topic: c.tp.Topic, Partition: c.tp.Partition,
		From: e.From, To: e.To, Records: int64(e.To - e.From), Message: text,
	})
}

// failure turns an error of the source client into the machine's event.
func failure(t core.Ticket, err error) core.SourceFailed {
	reason := host.ReasonOf(err)
	switch {
	case errors.Is(err, errOwnLog):
		reason = core.LogOffline
	case errors.Is(err, errOtherTopic):
		reason = core.SourceLeaderMoved
	}
	return core.SourceFailed{Ticket: t, Reason: reason, Detail: err.Error()}
}

// reasonOfCode says which of the machine's reasons a partition's error code is.
func reasonOfCode(code source.Code) core.Reason {
	switch code {
	case source.CodeCorruptMessage:
		return core.CorruptSource
	case source.CodeTopicAuthorizationFailed, source.CodeClusterAuthFailed:
		return core.SourceAuth
	default:
		return core.SourceLeaderMoved
	}
}

// submit queues a machine's proposal; its answer is a Proposed.
func (c *Copier) submit(p proposal) {
	c.link.Submit(&host.Change{ID: c.id, From: p.from, Record: p.Record, Done: func(applied bool) {
		c.Send(core.Proposed{Ticket: p.Ticket, Applied: applied})
	}})
}
